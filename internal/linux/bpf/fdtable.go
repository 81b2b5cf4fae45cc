package bpf

import (
	"iter"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// This file tells sockets apart in the records of a Reader. NotConnections is a faster proc.Descriptors for
// servers with many clients.

// Socket has the fields that tell what kind of socket a descriptor has.
type Socket struct {
	Inode, Sock *Object // its struct inode and struct sock

	Number, Family              Field // Number is that of the inode
	mode, kind, protocol, state Field
}

// NewSocket asks for the fields of a Socket.
func NewSocket(file *Object) Socket {
	inode, sock := file.Follow("file", "f_inode"), file.Follow("file", "private_data").Follow("socket", "sk")
	return Socket{
		Inode: inode, Sock: sock, Number: inode.Field("inode", "i_ino"), Family: sock.Field("sock_common", "skc_family"),
		mode: inode.Field("inode", "i_mode"), kind: sock.Field("sock", "sk_type"), protocol: sock.Field("sock", "sk_protocol"),
		state: sock.Field("sock_common", "skc_state"),
	}
}

// Is reports whether the descriptor has a socket.
func (s *Socket) Is(r Record) bool { return s.mode.Of(r)&unix.S_IFMT == unix.S_IFSOCK }

// IsTCP reports whether the descriptor has a TCP socket.
func (s *Socket) IsTCP(r Record) bool {
	family := s.Family.Of(r)
	return s.Is(r) && (family == unix.AF_INET || family == unix.AF_INET6) && s.kind.Of(r) == unix.SOCK_STREAM && s.protocol.Of(r) == unix.IPPROTO_TCP
}

// IsConnection reports whether the descriptor has an established TCP connection.
func (s *Socket) IsConnection(r Record) bool {
	return s.IsTCP(r) && s.state.Of(r) == unix.BPF_TCP_ESTABLISHED
}

// large is the number of descriptors from which BPF is worth loading. /proc takes about 4 µs for each.
const large = 512

// NotConnections is proc.Descriptors for callers that have no use for established TCP connections. It leaves those out
// where that saves time, and otherwise yields them too.
func NotConnections(pids ...int) iter.Seq[proc.Descriptor] {
	return func(yield func(proc.Descriptor) bool) {
		for _, pid := range pids {
			for d := range notConnectionsOf(pid) {
				if !yield(d) {
					return
				}
			}
		}
	}
}

// NamesNotConnections is to NotConnections what proc.DescriptorNames is to proc.Descriptors.
func NamesNotConnections(pid int) (names []string) {
	for d := range notConnectionsOf(pid) {
		names = append(names, d.Name)
	}
	slices.Sort(names)
	return names
}

func notConnectionsOf(pid int) iter.Seq[proc.Descriptor] {
	if proc.AboutDescriptors(pid) >= large {
		if numbers, err := notConnections(pid); err == nil {
			return proc.SomeDescriptors(pid, numbers)
		}
	}
	return proc.Descriptors(pid)
}

// SocketInodes returns the inodes of the processes' sockets.
func SocketInodes(pids []int) map[uint64]bool {
	all := map[uint64]bool{}
	for _, pid := range pids {
		if proc.AboutDescriptors(pid) >= large && addSocketInodes(all, pid) {
			continue
		}
		for d := range proc.Descriptors(pid) {
			if inode, is := proc.SocketInode(d.Object()); is {
				all[inode] = true
			}
		}
	}
	return all
}

// addSocketInodes reports whether BPF has found sockets in a process.
func addSocketInodes(all map[uint64]bool, pid int) (found bool) {
	k, err := kinds()
	if err == nil {
		err = k.Each(pid, func(r Record) {
			if k.Is(r) {
				all[k.Number.Of(r)], found = true, true
			}
		})
	}
	return found && err == nil
}

func notConnections(pid int) (numbers []int, err error) {
	k, err := kinds()
	if err != nil {
		return nil, err
	}
	err = k.Each(pid, func(r Record) {
		if !k.IsConnection(r) {
			numbers = append(numbers, r.FD())
		}
	})
	return numbers, err
}

type kindReader struct {
	*Reader
	Socket
}

// kinds loads the program of notConnections. A kernel that denies its reads shows no connection, which only costs time.
var kinds = sync.OnceValues(func() (k *kindReader, err error) {
	l, file := NewLayout(Descriptors)
	k = &kindReader{Socket: NewSocket(file)}
	k.Reader, err = l.Load()
	return k, err
})
