package proc

import (
	"bytes"
	"cmp"
	"errors"
	"iter"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Descriptor is an open descriptor of a process. A host may have millions, so Target and Object each cost one system
// call, relative to the open fd directory. They work only inside the callback or loop body that received the
// Descriptor.
type Descriptor struct {
	Pid, FD int
	Dir     int    // the open directory /proc/PID/fd, for calls such as fstatat(2)
	Name    string // FD, as it is named there
}

// EachDescriptor calls f with each descriptor of a process, the lowest first. It stops at the first error.
func EachDescriptor(pid int, f func(Descriptor) error) error {
	return WithDescriptors(pid, func(all []Descriptor) error {
		for _, d := range all {
			if err := f(d); err != nil {
				return err
			}
		}
		return nil
	})
}

// WithDescriptors calls f with all descriptors of a process. They are valid only during the call.
func WithDescriptors(pid int, f func([]Descriptor) error) error {
	dir, err := os.Open(Path(pid, "fd"))
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	at, all := int(dir.Fd()), make([]Descriptor, len(names))
	for i, name := range names {
		fd, _ := strconv.Atoi(name)
		all[i] = Descriptor{pid, fd, at, name}
	}
	return cmp.Or(f(all), err)
}

var errEnough = errors.New("the caller has left its loop")

// Descriptors yields the descriptors of processes, the lowest of each first.
func Descriptors(pids ...int) iter.Seq[Descriptor] {
	return func(yield func(Descriptor) bool) {
		each := func(d Descriptor) error {
			if !yield(d) {
				return errEnough
			}
			return nil
		}
		for _, pid := range pids {
			if errors.Is(EachDescriptor(pid, each), errEnough) {
				return
			}
		}
	}
}

// SomeDescriptors is like Descriptors for those with the given numbers.
func SomeDescriptors(pid int, numbers []int) iter.Seq[Descriptor] {
	return func(yield func(Descriptor) bool) {
		dir, err := os.Open(Path(pid, "fd"))
		if err != nil {
			return
		}
		defer dir.Close()
		for _, fd := range numbers {
			if !yield(Descriptor{pid, fd, int(dir.Fd()), strconv.Itoa(fd)}) {
				return
			}
		}
	}
}

// AboutDescriptors returns how many descriptors a process has, without listing them. Before Linux 6.2 it returns the size
// of their table, which is at least 64.
func AboutDescriptors(pid int) int {
	var dir unix.Stat_t
	if unix.Stat(Path(pid, "fd"), &dir) == nil && dir.Size > 0 {
		return int(dir.Size)
	}
	return StatusHead(pid).Int("FDSize")
}

// DescriptorNames lists the descriptors of a process sorted as text, which is their order in inventories and images.
func DescriptorNames(pid int) (names []string, err error) {
	err = EachDescriptor(pid, func(d Descriptor) error { names = append(names, d.Name); return nil })
	slices.Sort(names)
	return names, err
}

// Path returns the link through which the descriptor's file can be opened.
func (d Descriptor) Path() string { return Path(d.Pid, "fd/"+d.Name) }

// Target returns the path of the descriptor's file, or what Object returns. It returns "" if it was closed.
func (d Descriptor) Target() string {
	var link [unix.PathMax]byte
	n, _ := unix.Readlinkat(d.Dir, d.Name, link[:])
	return string(link[:max(n, 0)])
}

// Object returns the kernel's name for what has no path, such as "socket:[4711]" or "anon_inode:inotify". It returns
// "" for a file, and if the descriptor was closed.
func (d Descriptor) Object() string {
	var link [64]byte
	n, err := unix.Readlinkat(d.Dir, d.Name, link[:])
	if err != nil || link[0] == '/' {
		return ""
	}
	return string(link[:n])
}

// SocketInode returns the inode in what Object returns, if that is a socket.
func SocketInode(object string) (inode uint64, is bool) {
	number, is := strings.CutPrefix(object, "socket:[")
	if is {
		inode, _ = strconv.ParseUint(strings.TrimSuffix(number, "]"), 10, 64)
	}
	return inode, is
}

// Sockets returns the inodes of the sockets that the processes have open.
func Sockets(pids ...int) map[uint64]bool {
	open := map[uint64]bool{}
	for d := range Descriptors(pids...) {
		if inode, is := SocketInode(d.Object()); is {
			open[inode] = true
		}
	}
	return open
}

// SocketProtocol returns the kernel's name for the protocol of the socket behind a link in /proc, such as "TCPv6" or
// "UNIX-STREAM". It returns "" if there is no socket.
func SocketProtocol(link string) string {
	var name [32]byte
	n, _ := unix.Getxattr(link, "system.sockprotoname", name[:])
	return unix.ByteSliceToString(name[:max(n, 0)])
}

// FDInfo returns what the kernel says of a descriptor (proc_pid_fdinfo(5)), without the end of long lists of locks or
// watches. It returns "" if the descriptor was closed.
func FDInfo(pid, fd int) Fields { return fields(fdInfoPath(pid, fd), headSize) }

// FDInfoLines yields all lines of a descriptor's fdinfo. Each is valid only until the next.
func FDInfoLines(pid, fd int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) { _ = eachLine(fdInfoPath(pid, fd), yield) }
}

// WholeFDInfo returns all of a descriptor's fdinfo, which is likely to have up to size bytes.
func WholeFDInfo(pid, fd, size int) ([]byte, error) {
	f, err := os.Open(fdInfoPath(pid, fd))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err = info.ReadFrom(f)
	return info.Bytes(), err
}

func fdInfoPath(pid, fd int) string { return Path(pid, "fdinfo/"+strconv.Itoa(fd)) }
