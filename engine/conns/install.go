package conns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Call is a system call. Running it replaces Number with the result.
type Call struct {
	Number int64
	Args   [4]uint64
}

// MostCalls and MostData limit one Process.Run.
const MostCalls, MostData = 4096, 16 * MostCalls

// Process is a restored process that has not run yet, and in which lists of system calls can be made.
type Process interface {
	// Run copies data to the address Data, makes the calls, and copies the data back.
	Run(calls []Call, data []byte) error
	Data() uint64
	// Channel returns the ends of a pair of unix sockets: one in this process, and one in the other.
	Channel() (ours, theirs int)
}

// Pids returns the pids of the processes that get descriptors, in the tree's namespace. Their indexes are those of Install.
func (s *Stash) Pids() (pids []int) {
	for _, t := range s.list.Tables {
		pids = append(pids, t.Pid)
	}
	return pids
}

// Install replaces the placeholders of a process with its connections and epoll files, and closes the stash's copies. pid
// is the process's on this host. Call Wait first. The calling thread is left in the network namespace. Install may run
// for several processes at once.
func (s *Stash) Install(table, pid int, p Process) error {
	if err := unix.Setns(int(s.network.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	if err := s.CheckNetwork(pid); err != nil {
		return err
	}
	t := s.list.Tables[table]
	in := installation{process: p, size: min(maxRights, t.Spare-reserved)}
	if in.size <= 0 {
		return errors.New("it has no descriptor to spare")
	}
	for i := range t.Connections {
		if err := s.rebuild(table, i); err != nil { // the stash had no room for it
			return errors.Join(err, in.send())
		}
		c := &s.copies[table][i]
		fd := c.fd
		c.fd, c.current = -1, false
		if err := in.give(fd, int(t.Connections[i].FD), t.Connections[i].Marks); err != nil {
			return err
		}
	}
	for _, e := range t.Epolls {
		if err := in.giveEpoll(e); err != nil {
			return err
		}
	}
	if err := in.send(); err != nil {
		return err
	}
	if err := in.run(nil, nil); err != nil {
		return err
	}
	return watch(p, t.Epolls)
}

// Offer is the alternative to Install for a process that takes its connections with pidfd_getfd. It returns their descriptors in
// this process, and false if the stash has had no room for one. Call Wait first.
func (s *Stash) Offer(table int) (_ image.CarriedTable, fds []int, whole bool) {
	for _, c := range s.copies[table] {
		if !c.current {
			return image.CarriedTable{}, nil, false
		}
		fds = append(fds, c.fd)
	}
	return s.list.Tables[table], fds, true
}

// CheckNetwork fails unless a process is in the network namespace of the copies.
func (s *Stash) CheckNetwork(pid int) error {
	if own, err := os.Readlink(osfile.Path(s.network)); err != nil || own != proc.Namespace(pid, "net") {
		return errors.Join(errors.New("it was restored into another network namespace than its connections"), err)
	}
	return nil
}

// Give gives a process a descriptor under a number, and closes it here.
func Give(p Process, fd, number int) error {
	in := installation{process: p, size: 1}
	if err := in.give(fd, number, 0); err != nil {
		return err
	}
	return in.run(nil, nil)
}

// maxRights is how many descriptors one message can pass (SCM_MAX_FD).
const maxRights = 253

// installation gives descriptors to a process in batches. The process receives them under any free numbers, and then moves
// each to its own.
type installation struct {
	process Process
	size    int // of a batch

	own   []int  // the descriptors of the batch in this process
	moves []Call // for each of them; the first argument is not known yet
	due   []Call // the moves of the last batch that was sent
}

// give adds a descriptor to the batch, which then owns it.
func (in *installation) give(fd, number int, marks image.Marks) error {
	flags := uint64(0)
	if marks&image.CloseOnExec != 0 {
		flags = unix.O_CLOEXEC
	}
	in.own, in.moves = append(in.own, fd), append(in.moves, Call{unix.SYS_DUP3, [4]uint64{0, uint64(number), flags}})
	if len(in.own) < in.size {
		return nil
	}
	return in.send()
}

func (in *installation) giveEpoll(e image.Epoll) error {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	if err := unix.SetNonblock(fd, e.Marks&image.NonBlocking != 0); err != nil {
		return errors.Join(err, unix.Close(fd))
	}
	return in.give(fd, e.FD, e.Marks)
}

// message is the memory for recvmsg in the process. Its pointers are addresses there.
type message struct {
	name, nameLen, iov, iovLen, control, controlLen, flags uint64 // struct msghdr
	base, length                                           uint64 // struct iovec
	payload                                                uint64
	head                                                   unix.Cmsghdr
	fds                                                    [maxRights + 1]int32
}

// send passes the batch to the process.
func (in *installation) send() error {
	if len(in.own) == 0 {
		return nil
	}
	ours, theirs := in.process.Channel()
	err := unix.Sendmsg(ours, []byte{0}, unix.UnixRights(in.own...), nil, unix.MSG_NOSIGNAL)
	for _, fd := range in.own {
		unix.Close(fd)
	}
	moves := in.moves
	if in.own, in.moves = in.own[:0], nil; err != nil {
		return fmt.Errorf("pass descriptors: %w", err)
	}
	var m message
	at := in.process.Data()
	m.iov, m.iovLen, m.base, m.length = at+uint64(unsafe.Offsetof(m.base)), 1, at+uint64(unsafe.Offsetof(m.payload)), 1
	m.control, m.controlLen = at+uint64(unsafe.Offsetof(m.head)), uint64(unsafe.Sizeof(m.head)+unsafe.Sizeof(m.fds))
	receive := Call{unix.SYS_RECVMSG, [4]uint64{uint64(theirs), at, unix.MSG_DONTWAIT}}
	if err := in.run([]Call{receive}, unsafe.Slice((*byte)(unsafe.Pointer(&m)), unsafe.Sizeof(m))); err != nil {
		return err
	}
	if m.flags&unix.MSG_CTRUNC != 0 || m.head.Type != unix.SCM_RIGHTS || m.head.Len != uint64(unix.CmsgLen(4*len(moves))) {
		return fmt.Errorf("it has not received all of %d descriptors: its limit of open files may be lower on this host", len(moves))
	}
	for i := range moves {
		moves[i].Args[0] = uint64(m.fds[i])
	}
	in.due = slices.Concat(moves, closeCalls(m.fds[:len(moves)]))
	return nil
}

// closeCalls returns the calls that close descriptors.
func closeCalls(fds []int32) (calls []Call) {
	for _, fd := range fds {
		if n := len(calls) - 1; n >= 0 && calls[n].Args[1]+1 == uint64(fd) {
			calls[n].Args[1]++
			continue
		}
		calls = append(calls, Call{unix.SYS_CLOSE_RANGE, [4]uint64{uint64(fd), uint64(fd)}})
	}
	return calls
}

// run makes the calls that are due, and more.
func (in *installation) run(more []Call, data []byte) error {
	calls := slices.Concat(in.due, more)
	in.due = nil
	return RunAll(in.process, calls, data)
}

// errCall marks the failure of a call that the process has made, and begins its text.
var errCall = errors.New("system call")

// RunAll makes calls, none of which may fail.
func RunAll(p Process, calls []Call, data []byte) error {
	results := slices.Clone(calls)
	if err := p.Run(results, data); err != nil {
		return err
	}
	for i, r := range results {
		if r.Number < 0 {
			return fmt.Errorf("%w %d with the arguments %d: %w", errCall, calls[i].Number, calls[i].Args, unix.Errno(-r.Number))
		}
	}
	return nil
}

// watch fills the epoll files. An entry belongs to a number, so only the process itself can add it.
func watch(p Process, epolls []image.Epoll) error {
	for _, e := range epolls {
		if err := control(p, e.FD, unix.EPOLL_CTL_ADD, e.Watches); err != nil {
			return fmt.Errorf("fill the epoll file at descriptor %d: %w", e.FD, err)
		}
	}
	return nil
}

// control has the process call epoll_ctl for each of the entries.
func control(p Process, epoll int, op uint64, watches []image.Watch) error {
	var calls []Call
	var events []byte
	for some := range slices.Chunk(watches, MostCalls) {
		calls, events = calls[:0], events[:0]
		for _, w := range some {
			calls = append(calls, Call{unix.SYS_EPOLL_CTL, [4]uint64{uint64(epoll), op, uint64(w.FD), p.Data() + uint64(len(events))}})
			if events = binary.LittleEndian.AppendUint32(events, w.Events); runtime.GOARCH != "amd64" { // only there is it packed
				events = append(events, 0, 0, 0, 0)
			}
			events = binary.LittleEndian.AppendUint64(events, w.Data)
		}
		if err := RunAll(p, calls, events); err != nil {
			return err
		}
	}
	return nil
}
