package sockets

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pairOption is the value of an option of the level SOL_SOCKET.
type pairOption struct {
	Name  int    `json:"name"`
	Value []byte `json:"value"`
}

// kept are the options that matter to a unix stream and that CRIU would restore. The engine repairs the others.
var kept = []int{
	unix.SO_SNDBUF, unix.SO_RCVBUF, unix.SO_SNDTIMEO, unix.SO_RCVTIMEO, unix.SO_RCVLOWAT, unix.SO_PASSCRED, unix.SO_PASSSEC,
	unix.SO_KEEPALIVE, unix.SO_LINGER, unix.SO_OOBINLINE, unix.SO_PRIORITY,
}

// forced names the options that set a buffer's size beyond the host's limit. The kernel doubles their value.
var forced = map[int]int{unix.SO_SNDBUF: unix.SO_SNDBUFFORCE, unix.SO_RCVBUF: unix.SO_RCVBUFFORCE}

// option returns the value of an option, which is at most capacity bytes long.
func option(fd, name, capacity int) ([]byte, error) {
	value, size := make([]byte, capacity), uint32(capacity)
	_, _, e := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, uintptr(name), uintptr(unsafe.Pointer(&value[0])), uintptr(unsafe.Pointer(&size)), 0)
	if e != 0 {
		return nil, e
	}
	return value[:size], nil
}

// optionsOf returns those of the kept options that this kernel has.
func optionsOf(fd int) (all []pairOption) {
	for _, name := range kept {
		if value, err := option(fd, name, 16); err == nil {
			all = append(all, pairOption{name, value})
		}
	}
	return all
}

func (o pairOption) set(fd int) error {
	var err error
	if force, is := forced[o.Name]; is && len(o.Value) == 4 {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, force, int(binary.NativeEndian.Uint32(o.Value)/2))
	} else {
		err = unix.SetsockoptString(fd, unix.SOL_SOCKET, o.Name, string(o.Value))
	}
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) { // SO_PASSSEC without security modules
		return fmt.Errorf("set option %d: %w", o.Name, err)
	}
	return nil
}

// peerUser returns the user who has made the other end.
