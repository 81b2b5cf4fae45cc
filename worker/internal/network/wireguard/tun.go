package wireguard

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"
)

// virtioHeader is the size of the header before each packet of the tun device.
const virtioHeader = 10

type batchedTun struct {
	tun.Device
	raw syscall.RawConn
	mtu int
}

func openBatchedTun(fd, mtu int) (*batchedTun, error) {
	native, _, err := tun.CreateUnmonitoredTUNFromFD(fd)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, 0); err != nil {
		return nil, err
	}
	raw, err := native.File().SyscallConn()
	return &batchedTun{native, raw, mtu}, err
}

func (t *batchedTun) MTU() (int, error) { return t.mtu, nil }

func (t *batchedTun) Read(bufs [][]byte, sizes []int, offset int) (count int, err error) {
	waitErr := t.raw.Read(func(fd uintptr) bool {
		for count < len(bufs) {
			n, e := unix.Read(int(fd), bufs[count][offset-virtioHeader:])
			if errors.Is(e, unix.EAGAIN) {
				break
			} else if e != nil {
				err = e
				return true
			}
			sizes[count] = n - virtioHeader
			count++
		}
		return count > 0
	})
	return count, errors.Join(err, waitErr)
}
