package image

import "golang.org/x/sys/unix"

// UnixEnd is the state of a connected unix socket of the kind SOCK_STREAM or SOCK_SEQPACKET.
type UnixEnd struct {
	Kind     int
	Flags    int // of fcntl(2)
	Shutdown int // 0, or the argument of shutdown(2) plus one
	Owner    FileOwner
}

// FileOwner says who gets the SIGIO and SIGURG of an open file (images/fown.proto).
type FileOwner struct {
	Kind, Pid int // of F_SETOWN_EX; Pid is 0 if there is no owner
	UID, EUID int // as in ThreadOwner
	Signal    int // of F_SETSIG
}

// unixEndOf returns nil unless a unix_sk_entry describes such a socket of the tree.
func unixEndOf(f fields) *UnixEnd {
	const fileFlags, fileOwner = 5, 9
	if f.number(unixFlags)&unixExtern != 0 || f.number(unixType) == unix.SOCK_DGRAM || f.number(unixState) != unix.BPF_TCP_ESTABLISHED {
		return nil
	}
	o := f.inner(fileOwner)
	return &UnixEnd{
		Kind: int(f.number(unixType)), Flags: int(f.number(fileFlags)), Shutdown: int(f.number(unixShutdown)),
		Owner: FileOwner{UID: int(o.number(1)), EUID: int(o.number(2)), Signal: int(o.number(3)), Kind: int(o.number(4)), Pid: int(o.number(5))},
	}
}

// UnixConnections returns the accepted connections and socket pairs of which no end is outside the tree. Each has two sockets
// with a UnixEnd, or one if the other was closed.
func (r Repairs) UnixConnections() (all [][]Socket) {
	byInode := map[uint64]Socket{}
	for _, s := range r.Sockets {
		if s.Unix == nil {
			continue
		}
		byInode[s.Inode] = s
		if other, isListed := byInode[s.Peer]; isListed && other.Peer == s.Inode {
			all = append(all, []Socket{other, s})
		} else if s.Peer == 0 {
			all = append(all, []Socket{s})
		}
	}
	return all
}

// Disconnect describes unix sockets as unconnected, until ReturnOriginals. CRIU would wait for ever to make the closed peer of
// one that it inherits (add_fake_unix_queuers in criu/sk-unix.c).
func Disconnect(dir string, ids []uint64) error {
	if len(ids) == 0 {
		return nil
	}
	changes := map[uint64]func([]byte) []byte{}
	for _, id := range ids {
		changes[id] = UnixStream.cut
	}
	if err := keepOriginal(dir, filesImage); err != nil {
		return err
	}
	return changeFiles(dir, changes)
}
