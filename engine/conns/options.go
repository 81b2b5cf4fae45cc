package conns

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/linux/thread"
)

// optionLists collects the different lists of socket options on the source.
type optionLists struct {
	mu       sync.Mutex
	defaults *sockopt.Defaults
	all      [][]image.SocketOption
	index    map[string]uint32
	ofClass  map[string]uint32 // nil unless each class is to be read only once
}

func newOptionLists(network *os.File) *optionLists {
	return &optionLists{index: map[string]uint32{}, defaults: sockopt.NewDefaults(func(family, _, _ int) (fd int, err error) {
		err = inNetwork(network, func() (err error) {
			fd, err = newSocket(family, 0)
			return err
		})
		return fd, err
	})}
}

// read returns the index of a socket's list, and false if its process has closed it. A list has the options that CRIU
// would dump, and those of the others that differ from a new socket's.
func (l *optionLists) read(pidfd int, f *file, class string) (index uint32, open bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index, known := l.ofClass[class]; known {
		return index, true, nil
	}
	if err := l.defaults.PrepareConnection(int(f.state.Family)); err != nil {
		return 0, false, err
	}
	fd, err := copyOf(pidfd, f.fd, uint32(f.inode))
	if errors.Is(err, unix.EBADF) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	changed, err := l.defaults.Changed(fd)
	list := append(sockopt.Get(fd, sockopt.OfCRIU(int(f.state.Family))), changed...)
	unix.Close(fd)
	key := fmt.Sprint(list)
	if _, known := l.index[key]; !known {
		l.index[key], l.all = uint32(len(l.all)), append(l.all, list)
	}
	if l.ofClass != nil && err == nil {
		l.ofClass[class] = l.index[key]
	}
	return l.index[key], true, err
}

// copyOf returns a copy of a process's descriptor of a socket. It fails with EBADF if that has another inode.
func copyOf(pidfd, number int, inode uint32) (int, error) {
	fd, err := unix.PidfdGetfd(pidfd, number, 0)
	if err != nil {
		return -1, err
	}
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || uint32(st.Ino) != inode || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		unix.Close(fd)
		return -1, unix.EBADF
	}
	return fd, nil
}

// inNetwork runs f on a thread of its own in a network namespace.
func inNetwork(network *os.File, f func() error) error {
	return thread.Doomed(func() error { return unix.Setns(int(network.Fd()), unix.CLONE_NEWNET) }, f)
}

// setup says when a new socket on the target gets which options.
type setup struct {
	owner       sockopt.Owner
	early, late []image.SocketOption // before it has an address, and afterwards
	// key is equal for two setups only if they make equal sockets. A new socket's options are part of it, because the
	// settings of the tree's network namespace arrive with the last images.
	key string
}

// newSetup leaves out the options that a new socket has anyway, and those that Release sets.
func newSetup(options, fresh []image.SocketOption) *setup {
	s := &setup{key: fmt.Sprint(options, fresh)}
	for _, o := range options {
		usual := slices.ContainsFunc(fresh, func(f image.SocketOption) bool { return is(f, o.Level, o.Name) && bytes.Equal(f.Value, o.Value) })
		owner, isOwner := sockopt.OwnerIn(o)
		switch {
		case isOwner:
			s.owner = owner
		case usual, isForRelease(o):
		case is(o, unix.SOL_IPV6, unix.IPV6_V6ONLY), is(o, unix.SOL_IP, unix.IP_TRANSPARENT), is(o, unix.SOL_IP, unix.IP_FREEBIND):
			s.early = append(s.early, o)
		default:
			s.late = append(s.late, o)
		}
	}
	return s
}

// isForRelease reports whether an option is set last. The end of repair mode clears SO_REUSEADDR, and a socket with
// SO_KEEPALIVE would time out while it waits.
func isForRelease(o image.SocketOption) bool {
	return is(o, unix.SOL_SOCKET, unix.SO_REUSEADDR) || is(o, unix.SOL_SOCKET, unix.SO_KEEPALIVE)
}

func is(o image.SocketOption, level, name int) bool { return o.Level == level && o.Name == name }
