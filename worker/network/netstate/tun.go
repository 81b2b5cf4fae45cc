package netstate

import (
	"errors"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// tunFlags returns the flags with which a tun or tap link is created, and with which a descriptor is attached to it.
func (l link) tunFlags() (flags uint16) {
	a := rawnl.Parse(l.Data)
	if kind := a.Get(unix.IFLA_TUN_TYPE); len(kind) > 0 {
		flags = uint16(kind[0])
	}
	if !rawnl.IsSet(a.Get(unix.IFLA_TUN_PI)) {
		flags |= unix.IFF_NO_PI
	}
	if rawnl.IsSet(a.Get(unix.IFLA_TUN_VNET_HDR)) {
		flags |= unix.IFF_VNET_HDR
	}
	if rawnl.IsSet(a.Get(unix.IFLA_TUN_MULTI_QUEUE)) {
		flags |= unix.IFF_MULTI_QUEUE
	}
	return flags
}

// attach attaches a descriptor of /dev/net/tun to the link, which is created if it does not exist.
func (l link) attach(fd int) error {
	request, err := unix.NewIfreq(l.Name)
	if err != nil {
		return err
	}
	request.SetUint16(l.tunFlags())
	return unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
}

// addTun creates a tun or tap link that persists without a descriptor. With index 0 the kernel chooses one.
func addTun(l link, index uint32) error {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := errors.Join(unix.IoctlSetPointerInt(fd, unix.TUNSETIFINDEX, int(index)), l.attach(fd)); err != nil {
		return err
	}
	for kind, request := range map[uint16]uint{unix.IFLA_TUN_OWNER: unix.TUNSETOWNER, unix.IFLA_TUN_GROUP: unix.TUNSETGROUP} {
		if id := rawnl.Parse(l.Data).Get(kind); id != nil {
			err = errors.Join(err, unix.IoctlSetInt(fd, request, int(rawnl.Uint32(id))))
		}
	}
	return errors.Join(err, unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1))
}
