package sockets

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/network"
)

// Multicast is the multicast state of a tree's sockets. It lists only those that have any.
type Multicast []caster

// caster is the multicast state of one socket.
type caster struct {
	Descriptor
	Groups  []group        `json:"groups,omitempty"`
	Options map[string]int `json:"options,omitempty"` // those that differ from a new socket's
	From    netip.Addr     `json:"from,omitzero"`     // IP_MULTICAST_IF
	Link    string         `json:"link,omitempty"`    // IPV6_MULTICAST_IF
}

// options are the multicast options that are numbers.
var options = map[string]struct{ level, name int }{
	"ttl": {unix.SOL_IP, unix.IP_MULTICAST_TTL}, "loop": {unix.SOL_IP, unix.IP_MULTICAST_LOOP}, "all": {unix.SOL_IP, unix.IP_MULTICAST_ALL},
	"hops6": {unix.SOL_IPV6, unix.IPV6_MULTICAST_HOPS}, "loop6": {unix.SOL_IPV6, unix.IPV6_MULTICAST_LOOP}, "all6": {unix.SOL_IPV6, unix.IPV6_MULTICAST_ALL},
}

// ReadMulticast reads the multicast state of the processes' sockets. They notice nothing.
func ReadMulticast(pids []int) (all Multicast, err error) {
	byNetwork := map[string][]candidate{}
	err = each(pids, func(s socket) error {
		if s.kind == unix.SOCK_STREAM {
			return nil
		}
		ns := proc.Namespace(s.pid, "net")
		if _, known := byNetwork[ns]; !known {
			byNetwork[ns] = candidates(s.pid)
		}
		if c := readCaster(s.fd, byNetwork[ns]); len(c.Groups)+len(c.Options) > 0 || c.From.IsValid() || c.Link != "" {
			c.Descriptor = DescriptorOf(s.pid, s.number)
			all = append(all, c)
		}
		return nil
	})
	if err != nil {
		return nil, errs.New(errs.Failed, "read the multicast groups of the service's sockets: %w", err)
	}
	return all, nil
}

// readCaster reads a socket. One of another family or kind refuses some of the questions, and has no such state.
func readCaster(fd int, groups []candidate) caster {
	c := caster{Options: map[string]int{}}
	for _, one := range groups {
		if g, member := one.membership(fd); member {
			c.Groups = append(c.Groups, g)
		}
	}
	family, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	for key, o := range options {
		usual := 1
		if key == "all" && family == unix.AF_INET6 {
			usual = 0
		}
		if v, err := unix.GetsockoptInt(fd, o.level, o.name); err == nil && v != usual {
			c.Options[key] = v
		}
	}
	if from, err := unix.GetsockoptInet4Addr(fd, unix.SOL_IP, unix.IP_MULTICAST_IF); err == nil && from != [4]byte{} {
		c.From = netip.AddrFrom4(from)
	}
	if index, err := unix.GetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_MULTICAST_IF); err == nil && index != 0 {
		request, _ := unix.NewIfreq("")
		if request.SetUint32(uint32(index)); unix.IoctlIfreq(fd, unix.SIOCGIFNAME, request) == nil { // else the link has gone
			c.Link = request.Name()
		}
	}
	return c
}

// Apply gives the sockets of the rebuilt processes their state. A link or an address that only the old host had is
// replaced by this host's uplink.
func (m Multicast) Apply(pids []int) error {
	if len(m) == 0 {
		return nil
	}
	tree := NewTree(pids)
	for _, c := range m {
		if err := tree.With(c.Descriptor, c.apply); err != nil {
			return errs.New(errs.Failed, "set the multicast state of socket %d of process %d: %w", c.FD, c.Pid, err)
		}
	}
	return nil
}

func (c caster) apply(fd, pid int) (err error) {
	for key, o := range options {
		if v, set := c.Options[key]; set {
			err = errors.Join(err, unix.SetsockoptInt(fd, o.level, o.name, v))
		}
	}
	for _, g := range c.Groups {
		if failed := g.join(fd, indexOf(fd, g.Link)); failed != nil {
			return fmt.Errorf("join %s on %s: %w", g.Address, g.Link, failed)
		}
	}
	if c.Link != "" {
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_MULTICAST_IF, indexOf(fd, c.Link)))
	}
	return errors.Join(err, c.setWayOut(fd, pid))
}

// setWayOut sets IP_MULTICAST_IF. The kernel does not report a value that was set by a link's index. So a socket that
// has no route to its group gets the group's link: without the option it could not have sent.
func (c caster) setWayOut(fd, pid int) error {
	link := ""
	if c.From.IsValid() {
		if err := unix.SetsockoptInet4Addr(fd, unix.SOL_IP, unix.IP_MULTICAST_IF, c.From.As4()); !errors.Is(err, unix.EADDRNOTAVAIL) {
			return err
		}
	} else {
		i := slices.IndexFunc(c.Groups, func(g group) bool { return g.Address.Is4() })
		if i < 0 || network.Within(proc.Path(pid, "ns/net"), func() error { _, err := netlink.RouteGet(c.Groups[i].Address.AsSlice()); return err }) == nil {
			return nil
		}
		link = c.Groups[i].Link
	}
	return unix.SetsockoptIPMreqn(fd, unix.SOL_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: int32(indexOf(fd, link))})
}

// indexOf returns the index of a link in a socket's network, or else that of the host's uplink. With 0 the routes decide.
func indexOf(fd int, link string) int {
	find := func(name string) int {
		request, err := unix.NewIfreq(name)
		if err != nil || unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, request) != nil {
			return 0
		}
		return int(request.Uint32())
	}
	if index := find(link); index != 0 {
		return index
	}
	if uplinks := network.Uplinks(); len(uplinks) > 0 {
		return find(uplinks[0])
	}
	return 0
}

// getOption calls getsockopt for an option whose buffer is both input and output.
func getOption(fd, level, name int, value []byte) error {
	size := uint32(len(value))
	_, _, errno := unix.Syscall6(
		unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name), uintptr(unsafe.Pointer(&value[0])), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
