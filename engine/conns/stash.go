package conns

import (
	"cmp"
	"errors"
	"os"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// Stash keeps the copies of a tree's connections on the target, until they are installed. Its process should be in the
// tree's cgroup, to which the sockets then belong, and should end afterwards. A Stash is not safe for concurrent use.
type Stash struct {
	network *os.File
	room    int // how many sockets this process may keep

	list   image.Carried
	copies [][]socketCopy // has the indexes of list.Tables and their Connections
	filled func() error   // waits until the background work of Update has ended

	lostOnce sync.Once
	lost     error
}

// socketCopy is the copy of one connection.
type socketCopy struct {
	fd      int // -1 if there is none
	current bool
	setup   *setup
}

// ownFiles is how many descriptors a Stash leaves to its process, and to the installation.
const ownFiles = 1024

// NewStash returns an empty Stash for the network namespace of a process.
func NewStash(pid int) (*Stash, error) {
	network, err := os.Open(proc.Path(pid, "ns/net"))
	if err != nil {
		return nil, err
	}
	return &Stash{network: network, room: proc.MostFiles(os.Getpid()) - ownFiles, filled: func() error { return nil }}, nil
}

// Update makes the stash follow a list, and returns how many of its copies were right already. When it returns, no copy is
// left of a connection that the list lacks, so CRIU may restore those. The others are built in the background.
func (s *Stash) Update(list image.Carried) (kept int, err error) {
	_ = s.filled() // the copies that have failed are tried again
	setups, err := s.setups(list)
	if err != nil {
		return 0, err
	}
	type place struct{ table, index int }
	before := make(map[uint32]place, s.list.Count())
	for t, table := range s.list.Tables {
		for i := range table.Connections {
			before[table.Connections[i].Inode] = place{t, i}
		}
	}
	copies := make([][]socketCopy, len(list.Tables))
	for t, table := range list.Tables {
		copies[t] = make([]socketCopy, len(table.Connections))
		for i := range table.Connections {
			c, now := &table.Connections[i], &copies[t][i]
			now.fd, now.setup = -1, setups(c)
			at, known := before[c.Inode]
			if !known {
				continue
			}
			if was, old := &s.list.Tables[at.table].Connections[at.index], &s.copies[at.table][at.index]; old.fd >= 0 && sameEnds(c, was) {
				now.fd, old.fd = old.fd, -1
				if now.current = old.current && c.TCPState == was.TCPState && c.Marks == was.Marks && now.setup.key == old.setup.key; now.current {
					kept++
				}
			}
		}
	}
	s.closeAll()
	s.list, s.copies, s.filled = list, copies, sync.OnceValue(s.fill)
	go s.filled() //nolint:errcheck // Wait returns it
	return kept, nil
}

func sameEnds(a, b *image.CarriedConnection) bool {
	return a.Marks&image.IsCut == 0 && a.Local() == b.Local() && a.Peer() == b.Peer()
}

// Wait waits until the copies are built, and returns the first error. A running tree's list may have wrong entries.
func (s *Stash) Wait() error { return s.filled() }

// Lost returns an error if this kernel has refused an option of some socket.
func (s *Stash) Lost() error { return s.lost }

// Close closes the copies.
func (s *Stash) Close() error {
	_ = s.filled() // nobody needs them
	s.closeAll()
	return s.network.Close()
}

func (s *Stash) closeAll() {
	for _, table := range s.copies {
		for i := range table {
			table[i].close()
		}
	}
}

func (c *socketCopy) close() {
	if c.fd >= 0 {
		unix.Close(c.fd)
	}
	c.fd, c.current = -1, false
}

// setups returns a function that finds the setup of each connection in a list.
func (s *Stash) setups(list image.Carried) (func(*image.CarriedConnection) *setup, error) {
	fresh := map[uint16][]image.SocketOption{}
	err := inNetwork(s.network, func() error {
		for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
			if fd, err := newSocket(family, 0); err == nil { // otherwise build reports it
				fresh[uint16(family)] = sockopt.Get(fd, sockopt.OfConnection(family))
				unix.Close(fd)
			}
		}
		return nil
	})
	known := map[[2]uint32]*setup{}
	return func(c *image.CarriedConnection) *setup {
		key := [2]uint32{c.Options, uint32(c.Family)}
		if known[key] == nil {
			known[key] = newSetup(list.Options[c.Options], fresh[c.Family])
		}
		return known[key]
	}, err
}

// fill builds the missing copies on all cores, as many as there is room for.
func (s *Stash) fill() error {
	var missing [][2]int
	room := s.room
	for _, table := range s.copies {
		for _, c := range table {
			if c.fd >= 0 {
				room--
			}
		}
	}
	for t, table := range s.copies {
		for i, c := range table {
			if c.fd < 0 {
				room--
			}
			if !c.current && (c.fd >= 0 || room >= 0) {
				missing = append(missing, [2]int{t, i})
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	osfile.GrowTable(s.network, min(s.room, 2*s.list.Count())+ownFiles/2)
	var next atomic.Int64
	return parallel.Each(make([]struct{}, min(runtime.GOMAXPROCS(0), MostBuilders)), func(struct{}) error {
		return inNetwork(s.network, func() (first error) {
			for n := next.Add(1) - 1; n < int64(len(missing)); n = next.Add(1) - 1 {
				first = cmp.Or(first, s.rebuild(missing[n][0], missing[n][1]))
			}
			return first
		})
	})
}

// MostBuilders limits the threads that build at once. They share the lock of their port.
const MostBuilders = 4

// rebuild builds a copy anew, unless it is current. The calling thread must be in the network namespace.
func (s *Stash) rebuild(table, index int) (err error) {
	c := &s.copies[table][index]
	if c.current {
		return nil
	}
	c.close()
	var lost error
	if c.fd, lost, err = build(&s.list.Tables[table].Connections[index], c.setup, s.list.Clock); lost != nil {
		s.lostOnce.Do(func() { s.lost = errors.Join(errors.New("a socket has lost options that this kernel refuses"), lost) })
	}
	c.current = err == nil
	return err
}
