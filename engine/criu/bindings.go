package criu

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/hostaddr"
	"drover/internal/linux/proc"
)

// drover binds two kinds of socket itself, after CRIU has restored them without a port:
//
//   - One of several on a port, at an address that this host lacks. It gets the corresponding address here (package
//     hostaddr). If there is none, it keeps its own and receives nothing, as on a host that has given that up.
//   - One in an SO_REUSEPORT group that a program steers. That chooses a socket by the order in which they have joined.
//     CRIU drops the program, and binds in any order.
//
// The other sockets of their ports wait too, because they may have cleared SO_REUSEADDR since they were bound.

// addressesImage lists the addresses of the host of a dump, if a socket may be bound to one.
const addressesImage = "drover-addresses.img"

func needsAddress(s image.Socket) bool {
	if s.Binding == nil {
		return false
	}
	addr := s.Binding.Local.Addr()
	return addr.IsGlobalUnicast() || addr.IsLinkLocalUnicast()
}

// saveAddresses writes addressesImage for a frozen tree in its host's network.
func saveAddresses(root int, images string, sockets []image.Socket) (err error) {
	var all []hostaddr.Address
	if slices.ContainsFunc(sockets, needsAddress) && netnsOf(root) == "" {
		all, err = hostaddr.List()
	}
	return errors.Join(err, saveList(images, addressesImage, all))
}

// chooseLate returns the sockets that drover binds, in their order and with their addresses here. It takes their ports out of the images. criu is in the
// tree's network.
func chooseLate(criu int, images string, sockets []image.Socket) ([]image.Socket, error) {
	there, err := loadList[hostaddr.Address](images, addressesImage)
	if err != nil {
		return nil, err
	}
	var here []hostaddr.Address
	if len(there) > 0 {
		if here, err = addressesBeside(criu); err != nil {
			return nil, err
		}
	}
	counterparts := hostaddr.Counterparts(there, here)
	var all []image.Socket
	everywhere, ports := portsBeyondOneAddress(sockets), map[uint16]bool{}
	for _, s := range sockets {
		if s.Binding == nil {
			continue
		}
		b := s.Binding
		_, isHere := hostaddr.Find(here, b.Local.Addr(), b.Link)
		old, wasThere := hostaddr.Find(there, b.Local.Addr(), b.Link)
		if len(there) > 0 && needsAddress(s) && !isHere && (everywhere[b.Local.Port()] || !wasThere) {
			moveTo(b, counterparts[old])
			ports[b.Local.Port()] = true
		}
		if s.IsSteered() {
			ports[b.Local.Port()] = true
		}
		all = append(all, s)
	}
	all = slices.DeleteFunc(all, func(s image.Socket) bool { return !ports[s.Binding.Local.Port()] })
	slices.SortStableFunc(all, func(a, b image.Socket) int { return a.Binding.Place - b.Binding.Place })
	return all, image.Unbind(images, all)
}

// portsBeyondOneAddress returns the ports that a tree has on loopback, at the wildcard or at a link-local address. A program
// that has a port only at other addresses was told to, and its restore fails where they are missing.
func portsBeyondOneAddress(sockets []image.Socket) map[uint16]bool {
	ports := map[uint16]bool{}
	for _, s := range sockets {
		if s.Binding != nil && !s.Binding.Local.Addr().IsGlobalUnicast() {
			ports[s.Binding.Local.Port()] = true
		}
	}
	return ports
}

func addressesBeside(pid int) (all []hostaddr.Address, err error) {
	ns, err := os.Open(proc.Path(pid, "ns/net"))
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	err = inNetwork(ns, func() (err error) { all, err = hostaddr.List(); return err })
	return all, err
}

// moveTo gives the socket another address. The zero Address leaves it with an absent one.
func moveTo(b *image.Binding, a hostaddr.Address) {
	if a.Prefix.IsValid() {
		b.Local = netip.AddrPortFrom(a.Addr(), b.Local.Port())
	}
	if b.Link != "" {
		b.Link = cmp.Or(a.Link, "lo")
	}
}

// bindLate binds the sockets in the held tree. They must still have one owner, and no locked filter.
func bindLate(m members, all []image.Socket) error {
	var resets []image.Socket
	for _, s := range all {
		err := m.with(s.ID, func(fd int) error {
			if reuses, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR); err != nil || reuses == 0 {
				resets = append(resets, s)
			}
			return bind(fd, s.Binding)
		})
		if err != nil {
			return errs.New(errs.Failed, "restore: bind a socket to %s: %w", s.Binding.Local, err).WithNext("see whether another program has that port")
		}
	}
	for _, s := range resets {
		if err := m.with(s.ID, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 0) }); err != nil {
			return errs.New(errs.Failed, "restore: %w", err)
		}
	}
	return nil
}

// bind binds the socket, and leaves SO_REUSEADDR on.
func bind(fd int, b *image.Binding) error {
	var at unix.Sockaddr = &unix.SockaddrInet6{Addr: b.Local.Addr().As16(), Port: int(b.Local.Port())}
	if !b.IsIPv6 && b.Local.Addr().Is4() {
		at = &unix.SockaddrInet4{Addr: b.Local.Addr().As4(), Port: int(b.Local.Port())}
	}
	free, err := unix.GetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND)
	if b.Link != "" {
		err = errors.Join(err, unix.BindToDevice(fd, b.Link))
	}
	err = errors.Join(err,
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1), // the address may be absent or tentative
		unix.Bind(fd, at),
		unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, free))
	if err == nil && b.Listens {
		err = unix.Listen(fd, b.Backlog)
	}
	if err != nil || len(b.Steering) == 0 {
		return err
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF, &unix.SockFprog{Len: uint16(len(b.Steering)), Filter: &b.Steering[0]})
}
