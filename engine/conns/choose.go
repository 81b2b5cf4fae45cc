package conns

import (
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

const (
	// Least is the number of connections from which a tree gains more than it pays for the fixed costs.
	Least = 64
	// leastInProcess is the same for each of its processes.
	leastInProcess = 8
	// leastSpare is how many free descriptors the installation needs in a process, and reserved how many of them it cannot
	// receive into.
	leastSpare, reserved = 16, 8
)

// reading is one look at the descriptors of a tree.
type reading struct {
	*kernel
	pids    []int
	network *os.File // the first process's namespace
	inode   uint64   // of network
	options *optionLists
}

// newReading returns a reading, whose network the caller closes.
func newReading(pids []int) (r *reading, err error) {
	r = &reading{pids: pids}
	if r.kernel, err = loaded(); err != nil {
		return nil, err
	}
	if len(pids) == 0 {
		return nil, unix.ESRCH
	}
	if r.network, err = os.Open(proc.Path(pids[0], "ns/net")); err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(r.network.Fd()), &st); err != nil {
		r.network.Close()
		return nil, err
	}
	r.inode, r.options = st.Ino, newOptionLists(r.network)
	return r, nil
}

func (r *reading) tables() ([]*table, error) {
	return parallel.Map(r.pids, func(pid int) (*table, error) { return r.readTable(pid, r.inode) })
}

// finish adds the options and the time to what has been read.
func (r *reading) finish(c *image.Carried) error {
	fd, err := newSocket(unix.AF_INET, 0) // its timestamps have no offset
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	clock, err := unix.GetsockoptInt(fd, unix.SOL_TCP, unix.TCP_TIMESTAMP)
	c.Clock, c.Options = uint32(clock), r.options.all
	return err
}

// countDescriptors returns how many descriptors each of some open files has.
func countDescriptors(tables []*table, counts func(*file) bool) map[uint64]int {
	all := map[uint64]int{}
	for _, t := range tables {
		for i := range t.files {
			if counts(&t.files[i]) {
				all[t.files[i].id]++
			}
		}
	}
	return all
}

// Choice is what a dump hides from CRIU.
type Choice struct {
	image.Carried
	Hidden map[int]image.Hidden // by the pid on this host; only processes that have hidden descriptors
}

// Choose reads the connections and epoll files of a frozen tree that can be carried. The first pid is the tree's root.
// If the connections are to go on elsewhere, the caller must have locked them. Of the processes in whole it takes
// also a few; each must have a table of descriptors of its own.
func Choose(pids []int, whole map[int]bool) (Choice, error) {
	r, err := newReading(pids)
	if err != nil {
		return Choice{}, err
	}
	defer r.network.Close()
	tables, err := r.tables()
	if err != nil {
		return Choice{}, err
	}
	descriptors := countDescriptors(tables, func(f *file) bool { return f.isEpoll })
	carried, err := parallel.Map(tables, func(t *table) (image.CarriedTable, error) { return r.chooseIn(t, descriptors, whole[t.pid]) })
	if err != nil {
		return Choice{}, fmt.Errorf("carry connections: %w", err)
	}
	c := Choice{Hidden: map[int]image.Hidden{}}
	for i, chosen := range carried {
		if len(chosen.Connections) >= leastInProcess || whole[tables[i].pid] && len(chosen.Connections)+len(chosen.Epolls) > 0 {
			c.Tables, c.Hidden[tables[i].pid] = append(c.Tables, chosen), tables[i].split(chosen)
		}
	}
	if c.Count() < Least && len(whole) == 0 {
		return Choice{}, nil
	}
	err = r.finish(&c.Carried)
	return c, err
}

// chooseIn returns what can be carried of one process.
func (r *reading) chooseIn(t *table, descriptors map[uint64]int, whole bool) (c image.CarriedTable, err error) {
	alone := func(f *file) bool { return f.isQuiet && !f.isShared }
	if t.count(alone) < leastInProcess && !whole {
		return c, nil
	}
	limit := proc.MostFiles(t.pid)
	if limit < len(t.files)+leastSpare || limit <= t.files[len(t.files)-1].fd || proc.Namespace(t.pid, "net") != proc.Namespace(r.pids[0], "net") {
		return c, nil
	}
	if !whole && slices.ContainsFunc(r.pids, func(other int) bool {
		order, known := proc.Compare(t.pid, other, proc.Files)
		return other != t.pid && (order == 0 || !known) // CRIU lists a shared table only once
	}) {
		return c, nil
	}
	c = image.CarriedTable{Pid: proc.InnerPid(t.pid), Spare: limit - len(t.files), Epolls: t.epolls(descriptors)}
	c.Connections, err = t.connections(func(f *file) bool { return alone(f) && f.watchers == f.watched }, r.options)
	return c, err
}

// split divides the descriptors into those that are carried, and those that CRIU dumps.
func (t *table) split(c image.CarriedTable) image.Hidden {
	h := image.Hidden{Pid: c.Pid, Hidden: make([]int, 0, len(c.Connections)+len(c.Epolls))}
	connections, epolls := c.Connections, c.Epolls
	for i := range t.files {
		switch fd := t.files[i].fd; {
		case len(connections) > 0 && int(connections[0].FD) == fd:
			h.Hidden, connections = append(h.Hidden, fd), connections[1:]
		case len(epolls) > 0 && epolls[0].FD == fd:
			h.Hidden, epolls = append(h.Hidden, fd), epolls[1:]
		default:
			h.Shown = append(h.Shown, fd)
		}
	}
	return h
}
