package criu

import (
	"cmp"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/kernelstate"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// survey holds the state of a tree's open files that CRIU does not save.
type survey struct {
	options     map[uint64][]image.SocketOption // by the socket's inode
	extras      map[uint64]sockopt.Extras       // likewise
	renamed     map[uint64]string               // likewise; see socktab.Renamed
	ofOtherUser map[uint64]bool                 // likewise; see notePeer
	users       map[int]int                     // see userOf
	semaphores  map[image.Descriptor]bool
	failed      map[uint64]error // by the socket's inode; CRIU's own sockets come and go
	unread      error            // why semaphores is incomplete
	databases   []database
	unsearched  error  // why databases is incomplete
	fromMemory  int    // a process whose program is a memfd, by its pid in the tree; 0 if there is none
	rootsFile   string // the path of a file for which taskstate.GainsAsRoots is true, or ""
}

// surveyOf reads the survey of a frozen tree while CRIU dumps it.
func (e *Engine) surveyOf(t engine.Tree, hidden *hiddenFiles, tasks *hiddenTasks) survey {
	s := survey{
		options: map[uint64][]image.SocketOption{}, extras: map[uint64]sockopt.Extras{}, renamed: map[uint64]string{},
		semaphores: map[image.Descriptor]bool{}, failed: map[uint64]error{}, ofOtherUser: map[uint64]bool{}, users: map[int]int{},
	}
	defaults := defaultsBeside(t.Pid)
	pids := slices.DeleteFunc(proc.Tree(t.Pid, t.Cgroup), tasks.hides) // a plain fork has its parent's program, sockets and eventfds
	if i := slices.IndexFunc(pids, proc.RunsMemfd); i >= 0 {
		s.fromMemory = proc.InnerPid(pids[i])
	}
	open := openDatabases{}
	for d := range hidden.shown(pids) {
		object := d.Object()
		if object == "" {
			open.note(d)
			if path := d.Target(); taskstate.GainsAsRoots(d.Pid, d.Path(), path) {
				s.rootsFile = path
			}
		}
		if inode, is := proc.SocketInode(object); is {
			if _, seen := s.options[inode]; !seen {
				s.failed[inode] = withCopy(d.Pid, d.FD, func(fd int) error { return s.noteSocket(t.Pid, inode, fd, defaults) })
			}
			s.notePeer(d.Pid, inode)
		}
		if object == kernelstate.Eventfd {
			s.noteEventfd(d.Pid, d.FD)
		}
	}
	if tasks.any() {
		open.noteForks(tasks.choice)
	}
	s.databases, s.unsearched = e.findRecords(t, open)
	return s
}

func (s *survey) noteSocket(root int, inode uint64, fd int, defaults *sockopt.Defaults) (err error) {
	if path := socktab.Renamed(root, fd); path != "" {
		s.renamed[inode] = path
	}
	if s.extras[inode], err = sockopt.ReadExtras(fd); err != nil {
		return err
	}
	s.options[inode], err = defaults.Changed(fd)
	return err
}

// defaultsBeside returns the defaults of sockets in the network namespace of a process.
func defaultsBeside(pid int) *sockopt.Defaults {
	return sockopt.NewDefaults(func(family, kind, protocol int) (fd int, err error) {
		theirs, err := os.Open(proc.Path(pid, "ns/net"))
		if err != nil {
			return -1, err
		}
		defer theirs.Close()
		err = inNetwork(theirs, func() (err error) {
			fd, err = unix.Socket(family, kind|unix.SOCK_CLOEXEC, protocol)
			return err
		})
		return fd, err
	})
}

func (s *survey) noteEventfd(pid, fd int) {
	is, err := kernelstate.IsSemaphore(pid, fd, proc.FDInfo(pid, fd))
	if is {
		s.semaphores[image.Descriptor{Pid: proc.InnerPid(pid), FD: fd}] = true
	}
	s.unread = cmp.Or(s.unread, errs.Except(err, kernelstate.ErrUnreadable)) // the doctor warns of such a host
}

// prepareSurvey does the slow part of reading a tree's sockets and eventfds while the tree still runs.
func (e *Engine) prepareSurvey(t engine.Tree) {
	if err := kernelstate.LoadSockets(); err != nil {
		e.log.Info("the IPsec policies of sockets and the programs of SO_REUSEPORT groups are not seen", "pid", t.Pid, "reason", err)
	}
	if kernelstate.ListsSemaphores() {
		return
	}
	for d := range bpf.NotConnections(proc.Tree(t.Pid, t.Cgroup)...) {
		if d.Object() == kernelstate.Eventfd {
			if err := kernelstate.Load(); err != nil {
				e.log.Warn("an eventfd with EFD_SEMAPHORE would become a counter: that flag needs Linux 6.5, or BPF", "pid", d.Pid, "error", err)
			}
			return
		}
	}
}
