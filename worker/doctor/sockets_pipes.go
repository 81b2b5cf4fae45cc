package doctor

import (
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/doctor/check"
	"drover/worker/execs"
)

// pipeEnds says which ends of a pipe the tree has.
type pipeEnds struct {
	check.Owner
	reads, writes bool
	host, fd      int // one descriptor of the pipe: the host's pid of its process, and its number
}

// NotePipe records which end of a pipe a descriptor is. name is like "pipe:[inode]", and info is the fdinfo.
func (src *socketsSource) NotePipe(p *check.Process, fd, name, info string) {
	ends, known := src.pipes[name]
	if !known {
		ends.Owner, ends.host = p.Owns(name), p.Pid
		ends.fd, _ = strconv.Atoi(fd)
	}
	mode := check.FlagsIn(info) & unix.O_ACCMODE
	ends.reads = ends.reads || mode != unix.O_WRONLY
	ends.writes = ends.writes || mode != unix.O_RDONLY
	src.pipes[name] = ends
}

// cutPipe is a pipe whose other end is outside the tree. What describes the process that holds that end.
type cutPipe struct {
	check.Owner
	holder int // its pid
}

// FindOtherEnds finds pipes and unix sockets whose other end is held outside the tree. CRIU refuses such a socket,
// and restores such a pipe with that end closed, which causes SIGPIPE or EOF. An end that is already closed does not
// matter.
func (src *socketsSource) FindOtherEnds() {
	wanted := map[string]check.Owner{}
	for name, ends := range src.pipes {
		if ends.reads != ends.writes && !ends.otherIsClosed() {
			wanted[name] = ends.Owner
		}
	}
	maps.Copy(wanted, src.peers)
	if len(wanted) == 0 {
		return
	}
	pids, _ := proc.All()
	self := os.Getpid() // searched last: a concurrent inspection gives the worker short-lived duplicates
	for _, pid := range append(slices.DeleteFunc(pids, func(pid int) bool { return pid == self }), self) {
		if src.tree.Members[pid] || src.tree.Container.Ends(pid) || len(wanted) == 0 {
			continue
		}
		for d := range proc.Descriptors(pid) {
			name := d.Object()
			o, ours := wanted[name]
			if !ours || src.tree.Belongs(pid) || execs.Has(src.tree.Spec.Name, pid) || pid == self && !staysOpen(d, name) {
				continue
			}
			delete(wanted, name)
			address := o.What
			o.What = "process " + strconv.Itoa(pid) + " (" + check.CommOf(pid) + ")"
			switch {
			case strings.HasPrefix(name, "pipe:"):
				src.cutPipes = append(src.cutPipes, cutPipe{o, pid})
			case address != "":
				o.What = "with " + o.What + " at " + strconv.Quote(address)
				src.Unix.Resettable = append(src.Unix.Resettable, o)
				src.noteOtherEnd(o, name, pid)
			default:
				src.Unix.Peers = append(src.Unix.Peers, o)
				src.noteOtherEnd(o, name, pid)
			}
		}
	}
}

// staysOpen reports whether a descriptor of the worker is still open after a moment, and so is not a temporary
// duplicate.
func staysOpen(d proc.Descriptor, object string) bool {
	wait.For(50 * time.Millisecond)
	return d.Object() == object
}

// otherIsClosed reports whether no process has the end that the tree lacks. That saves searching all processes for it.
// It opens the tree's end anew, because a duplicate could harm the program: see osfile.DuplicateFrom.
func (e pipeEnds) otherIsClosed() bool {
	at, err := unix.Open(proc.Path(e.host, "fd/"+strconv.Itoa(e.fd)), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(at)
	link, mode := proc.Path(proc.Self, "fd/"+strconv.Itoa(at)), unix.O_RDONLY
	if now, _ := os.Readlink(link); now != e.What { // closed meanwhile
		return false
	}
	if e.writes {
		mode = unix.O_WRONLY
	}
	fd, err := unix.Open(link, mode|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	state := []unix.PollFd{{Fd: int32(fd)}}
	_, err = unix.Poll(state, 0)
	return err == nil && state[0].Revents&(unix.POLLHUP|unix.POLLERR) != 0
}

// IgnorePipesTo forgets the pipes whose other end a given process holds. It is for a container's monitor, whose
// counterpart on the target takes its place.
func (src *socketsSource) IgnorePipesTo(pid int) {
	src.cutPipes = slices.DeleteFunc(src.cutPipes, func(p cutPipe) bool { return p.holder == pid })
}

// CheckPipes refuses a tree with a pipe whose other end stays on this host.
func (src *socketsSource) CheckPipes(f *check.Findings) {
	if len(src.cutPipes) > 0 {
		f.Refuse("pipes", "start it with its output in files, or adopt the processes' common parent", "the other end of a pipe of %s stays behind, with %s", check.Who([]check.Owner{src.cutPipes[0].Owner}), src.cutPipes[0].What)
	}
}
