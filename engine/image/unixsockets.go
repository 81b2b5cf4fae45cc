package image

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// Fields of a unix_sk_entry (images/sk-unix.proto).
const unixType, unixState, unixFlags, unixBacklog, unixPeer, unixAddress, unixShutdown, unixDeleted = 3, 4, 6, 7, 8, 11, 12, 15

// withUnix adds what only a unix_sk_entry says of a socket.
func (s Socket) withUnix(f fields) Socket {
	if f.number(unixFlags)&unixExtern == 0 {
		s.Peer = f.number(unixPeer)
	}
	s.Unix = unixEndOf(f)
	s.UnixBacklog = int(f.number(unixBacklog))
	s.ShutDown = f.number(unixShutdown) != 0
	s.Unlinked = f.number(unixDeleted) != 0 && f.number(unixType) != unix.SOCK_DGRAM && f.number(unixState) == unix.BPF_TCP_ESTABLISHED
	return s
}

// HasUnlinked reports whether a unix connection was accepted at a path that is marked as deleted. If its client has closed it,
// CRIU waits for ever until the socket is bound, which it never does with a connection (open_unixsk_standalone in criu/sk-unix.c).
func (r Repairs) HasUnlinked() bool {
	return slices.ContainsFunc(r.Sockets, func(s Socket) bool { return s.Unlinked })
}

// ForgetUnlinked removes those marks from the images in dir, if they have any.
func (r Repairs) ForgetUnlinked(dir string) error {
	changes := map[uint64]func([]byte) []byte{}
	for _, s := range r.Sockets {
		if s.Unlinked {
			changes[s.ID] = func(entry []byte) []byte { return without(entry, unixDeleted) }
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return changeFiles(dir, changes)
}

// RenameUnix gives unix sockets in the images in dir the addresses that paths has for their inodes. CRIU would bind each to
// the name that it was bound to, where no client looks for it any more.
func (r Repairs) RenameUnix(dir string, paths map[uint64]string) error {
	const longest = len(unix.RawSockaddrUnix{}.Path) - 1
	changes := map[uint64]func([]byte) []byte{}
	for _, s := range r.Sockets {
		path := paths[s.Inode]
		if len(path) > longest {
			return fmt.Errorf("a unix socket was renamed to %q, which is too long to be bound", path)
		}
		if path != "" {
			changes[s.ID] = func(entry []byte) []byte {
				return withText(without(entry, unixAddress, unixDeleted), unixAddress, path+"\x00")
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return changeFiles(dir, changes)
}

// InFlight returns how many descriptors wait to be received at each end of the tree's own unix connections, by the end's id. It
// omits the ends that have none.
func (r Repairs) InFlight(dir string) (map[uint64]int, error) {
	peers := map[uint64]uint64{}
	for _, s := range r.Sockets {
		if s.Peer != 0 {
			peers[s.Inode] = s.Peer
		}
	}
	all := map[uint64]int{}
	if len(peers) == 0 {
		return all, nil
	}
	queues, err := Packets(dir)
	for _, s := range r.Sockets {
		for _, p := range queues[s.ID] {
			if len(p.Files) > 0 && peers[s.Peer] == s.Inode {
				all[s.ID] += len(p.Files)
			}
		}
	}
	return all, err
}
