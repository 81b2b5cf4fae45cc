package conns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/linux/bpf"
)

// kernel reads this kernel's sockets and epoll files.
type kernel struct {
	*bpf.Reader
	*fields
	epoll  uint64 // the operations of an epoll file
	oneRef uint64 // the reference count of a file that only one descriptor has
}

// Available returns nil if this host can read what it needs to carry connections, and otherwise the reason. The first call
// takes about 0.1 s.
func Available() error {
	_, err := loaded()
	return err
}

var loaded = sync.OnceValues(func() (*kernel, error) {
	if _, err := os.Stat("/sys/fs/selinux/enforce"); err == nil {
		return nil, errors.New("only CRIU moves the SELinux labels of sockets")
	}
	layout, file := bpf.NewLayout(bpf.Descriptors)
	return load(layout, newFields(file))
})

func load(layout *bpf.Layout, f *fields) (k *kernel, err error) {
	k = &kernel{fields: f}
	if k.Reader, err = layout.Load(); err != nil {
		return nil, err
	}
	if err := errors.Join(k.calibrate(), k.checkOptions(unix.AF_INET), k.checkOptions(unix.AF_INET6)); err != nil {
		return nil, err
	}
	return k, nil
}

// own returns the records of this process's descriptors, by number.
func (k *kernel) own() (map[int]bpf.Record, error) {
	all := map[int]bpf.Record{}
	err := k.Each(os.Getpid(), func(r bpf.Record) { all[r.FD()] = slices.Clone(r) })
	return all, err
}

// calibrate learns the kernel's values from an epoll file that watches a socket. A read that the kernel denies would
// otherwise pass for zero.
func (k *kernel) calibrate() error {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(epoll)
	socket, err := newSocket(unix.AF_INET, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	if err := unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, socket, &unix.EpollEvent{}); err != nil {
		return err
	}
	k.oneRef = ^uint64(0)
	for range 3 { // another reader of this process's descriptors adds a reference for a moment
		all, err := k.own()
		if err != nil {
			return err
		}
		e, s := all[epoll], all[socket]
		if e == nil || s == nil || !k.IsTCP(s) || !k.isPlain(s) || !k.isPlain(e) || !s.CloseOnExec() || k.watchersOf(s) != 1 || k.watchersOf(e) != 0 {
			return errors.New("BPF misreads this kernel's descriptors")
		}
		k.epoll, k.oneRef = k.operations.Of(e), min(k.oneRef, k.refs.Of(s), k.refs.Of(e))
	}
	return nil
}

// checkOptions proves that no option can change unnoticed on this kernel. It gives each option several values, and
// fails if two sockets with different values have the same fields.
func (k *kernel) checkOptions(family int) error {
	fresh, err := newSocket(family, 0)
	if errors.Is(err, unix.EAFNOSUPPORT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(fresh)
	const atOnce = 16 // options; each takes up to seven descriptors
	for some := range slices.Chunk(sockopt.Get(fresh, sockopt.OfConnection(family)), atOnce) {
		if err := k.checkSome(family, some); err != nil {
			return err
		}
	}
	return nil
}

func (k *kernel) checkSome(family int, options []image.SocketOption) error {
	values := make([]map[int]string, len(options)) // for each option, by socket
	for i, o := range options {
		values[i] = map[int]string{}
		for _, value := range append(otherValues(o), o.Value) {
			fd, err := newSocket(family, 0)
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			_ = unix.SetsockoptString(fd, o.Level, o.Name, string(value)) // most options refuse some values
			values[i][fd] = fmt.Sprint(sockopt.Get(fd, options[i:i+1]))
		}
	}
	records, err := k.own()
	if err != nil {
		return err
	}
	for i, o := range options {
		byFields, unnoticed := map[string]string{}, false
		for fd, value := range values[i] {
			fields := string(k.appendOptions(nil, records[fd]))
			other, seen := byFields[fields]
			byFields[fields], unnoticed = value, unnoticed || seen && other != value
		}
		if unnoticed || len(byFields) < 2 {
			return fmt.Errorf("this kernel keeps the socket option %d of level %d in a field that drover does not know", o.Name, o.Level)
		}
	}
	return nil
}

// otherValues returns values to try for an option.
func otherValues(o image.SocketOption) (all [][]byte) {
	if o.Level == unix.SOL_TCP && o.Name == unix.TCP_CONGESTION {
		return [][]byte{[]byte("reno"), []byte("cubic")}
	}
	for _, n := range []uint32{0, 1, 2, 4, 8, 2000} {
		value := make([]byte, len(o.Value))
		binary.LittleEndian.PutUint32(value, n)
		if o.Level == unix.SOL_SOCKET && o.Name == unix.SO_LINGER {
			binary.LittleEndian.PutUint32(value[4:], n)
		}
		all = append(all, value)
	}
	return all
}

// newSocket makes a TCP socket in the calling thread's network namespace.
func newSocket(family int, marks image.Marks) (int, error) {
	kind := unix.SOCK_STREAM | unix.SOCK_CLOEXEC
	if marks&image.NonBlocking != 0 {
		kind |= unix.SOCK_NONBLOCK
	}
	return unix.Socket(family, kind, unix.IPPROTO_TCP)
}
