package sockopt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// User is what SO_PEERCRED and SO_PEERGROUPS say of the other end of a unix socket. A listener tells its own.
type User struct {
	UID    uint32 `json:"uid"`
	GID    uint32 `json:"gid"`
	Groups []int  `json:"groups,omitempty"`
}

// PeerUser returns the User of a unix socket.
func PeerUser(fd int) (User, error) {
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return User{}, err
	}
	groups := make([]byte, 256)
	size := uint32(len(groups))
	if err = getsockopt(fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS, groups, &size); errors.Is(err, unix.ERANGE) { // size has what it needs
		groups = make([]byte, size)
		err = getsockopt(fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS, groups, &size)
	}
	if err != nil {
		return User{}, err
	}
	u := User{UID: peer.Uid, GID: peer.Gid}
	for groups = groups[:size]; len(groups) >= 4; groups = groups[4:] {
		u.Groups = append(u.Groups, int(binary.NativeEndian.Uint32(groups)))
	}
	return u, nil
}

// Does calls f with u's effective ids and groups, on the calling thread only. Afterwards it restores the effective uid,
// but not the groups.
func (u User) Does(f func() error) error {
	const same = math.MaxUint32
	set := func(call uintptr, id uint32) error {
		if _, _, e := unix.RawSyscall(call, same, uintptr(id), same); e != 0 {
			return fmt.Errorf("take the id %d: %w", id, e)
		}
		return nil
	}
	own := uint32(unix.Geteuid())
	if err := errors.Join(unix.Setgroups(u.Groups), set(unix.SYS_SETRESGID, u.GID), set(unix.SYS_SETRESUID, u.UID)); err != nil {
		return err
	}
	return errors.Join(f(), set(unix.SYS_SETRESUID, own))
}

// PairNaming returns two connected unix sockets, whose PeerUser are first and second. It calls Does, so the calling thread
// must be discarded. The first socket has an automatic name.
func PairNaming(kind int, first, second User) (fds [2]int, err error) {
	listener, err := unix.Socket(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fds, err
	}
	defer unix.Close(listener)
	if fds[1], err = unix.Socket(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0); err != nil {
		return fds, err
	}
	err = errors.Join(unix.Bind(listener, &unix.SockaddrUnix{}), second.Does(func() error { return unix.Listen(listener, unix.SOMAXCONN) }))
	address, unnamed := unix.Getsockname(listener)
	if err = errors.Join(err, unnamed); err == nil {
		err = first.Does(func() error { return unix.Connect(fds[1], address) })
	}
	if err == nil {
		fds[0], err = acceptOwn(listener)
	}
	if err != nil {
		unix.Close(fds[1])
	}
	return fds, err
}

// acceptOwn accepts the connection that this process has made. Any other can connect to an abstract name too.
func acceptOwn(listener int) (int, error) {
	for {
		fd, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC)
		if err != nil {
			return -1, err
		}
		if peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil && int(peer.Pid) == os.Getpid() {
			return fd, nil
		}
		unix.Close(fd)
	}
}
