package doctor

import (
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/internal/tree/execs"
)

// pipeEnds says which ends of a pipe the tree has.
type pipeEnds struct {
	owner
	reads, writes bool
	host, fd      int // a descriptor of it, in a process as this host sees it
}

func (l *inspection) pipe(p *process, fd, name, info string) {
	ends, known := l.pipes[name]
	if !known {
		ends.owner, ends.host = p.has(name), p.pid
		ends.fd, _ = strconv.Atoi(fd)
	}
	mode := flagsIn(info) & unix.O_ACCMODE
	ends.reads = ends.reads || mode != unix.O_WRONLY
	ends.writes = ends.writes || mode != unix.O_RDONLY
	l.pipes[name] = ends
}

// lookAtOtherEnds finds pipes and unix sockets whose other end is held outside the tree. CRIU refuses such a socket,
// and restores such a pipe with that end closed, which causes SIGPIPE or EOF. An end that is already closed does not
// matter.
func (l *inspection) lookAtOtherEnds() {
	wanted := map[string]owner{}
	for name, ends := range l.pipes {
		if ends.reads != ends.writes && !ends.otherIsClosed() {
			wanted[name] = ends.owner
		}
	}
	maps.Copy(wanted, l.peers)
	if len(wanted) == 0 {
		return
	}
	pids, _ := proc.All()
	self := os.Getpid() // it has duplicates of the descriptors that it looks at just now, for another workload
	for _, pid := range append(slices.DeleteFunc(pids, func(pid int) bool { return pid == self }), self) {
		if l.in[pid] || len(wanted) == 0 {
			continue
		}
		for d := range proc.Descriptors(pid) {
			name := d.Object()
			o, ours := wanted[name]
			if !ours || l.belongs(pid) || execs.Has(l.spec.Name, pid) || pid == self && !lasts(d, name) {
				continue
			}
			delete(wanted, name)
			address := o.what
			o.what = "process " + strconv.Itoa(pid) + " (" + commOf(pid) + ")"
			switch {
			case strings.HasPrefix(name, "pipe:"):
				l.seen.pipes = append(l.seen.pipes, o)
			case address != "":
				o.what = "with " + o.what + " at " + strconv.Quote(address)
				l.seen.unixStaying = append(l.seen.unixStaying, o)
				l.noteOtherEnd(o, name, pid)
			default:
				l.seen.unixPeers = append(l.seen.unixPeers, o)
				l.noteOtherEnd(o, name, pid)
			}
		}
	}
}

// belongs reports whether a process is in the tree, which forks while it is looked at. One that has ended counts as in
// it, because it does not stay behind either.
func (l *inspection) belongs(pid int) bool {
	return l.in[pid] || len(l.procs) > 0 && descends(pid, l.procs[0].pid) || !isProcess(pid)
}

// lasts reports whether a descriptor of the worker is more than a duplicate that it has for a moment.
func lasts(d proc.Descriptor, object string) bool {
	wait.For(50 * time.Millisecond)
	return d.Object() == object
}

// otherIsClosed reports whether nobody has the end that the tree lacks, which saves looking through the host for it.
func (e pipeEnds) otherIsClosed() bool {
	fd, err := osfile.DuplicateFrom(e.host, e.fd)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	state := []unix.PollFd{{Fd: int32(fd)}}
	_, err = unix.Poll(state, 0)
	return err == nil && state[0].Revents&(unix.POLLHUP|unix.POLLERR) != 0
}

func commOf(pid int) string {
	b, _ := os.ReadFile(proc.Path(pid, "comm"))
	return strings.TrimSpace(string(b))
}

// isProcess reports whether a pid is that of a process which is not a zombie.
func isProcess(pid int) bool {
	p, err := proc.Stat(pid)
	return err == nil && !p.Zombie()
}
