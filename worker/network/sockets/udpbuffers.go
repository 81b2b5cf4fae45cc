package sockets

import (
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// grownBuffer is the size of the receive buffer that GrowUDPBuffers sets. It is a limit, and takes no memory by itself.
const grownBuffer = 64 << 20

// GrowUDPBuffers enlarges the receive buffers of the processes' UDP sockets. back restores each size, unless the
// program has set another meanwhile. back is nil if no buffer was changed.
func GrowUDPBuffers(pids []int) (back func(pids []int) error, err error) {
	var mu sync.Mutex
	sizes := map[uint64]int{} // by cookie
	visit := func(pids []int, f func(fd int, cookie uint64, size int) error) error {
		return eachAtOnce(pids, func(s socket) error {
			if s.protocol != unix.IPPROTO_UDP || s.kind != unix.SOCK_DGRAM {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			cookie, err := unix.GetsockoptUint64(s.fd, unix.SOL_SOCKET, unix.SO_COOKIE)
			if err != nil {
				return err
			}
			size, err := unix.GetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
			if err != nil {
				return err
			}
			return f(s.fd, cookie, size)
		})
	}
	set := func(fd, size int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size/2) } // the kernel doubles it
	err = visit(pids, func(fd int, cookie uint64, size int) error {
		if size >= grownBuffer {
			return nil
		}
		sizes[cookie] = size
		return set(fd, grownBuffer)
	})
	if len(sizes) > 0 {
		back = func(pids []int) error {
			return visit(pids, func(fd int, cookie uint64, size int) error {
				if was, ok := sizes[cookie]; ok && size == grownBuffer {
					return set(fd, was)
				}
				return nil
			})
		}
	}
	return back, errs.WrapAs(errs.Failed, err, "enlarge the buffers of UDP sockets")
}
