package network

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// needsReport is false for the group 224.0.0.1. Every link is in that group, and never reports it.
func needsReport(g socktab.Group) bool { return g.Address != netip.AddrFrom4([4]byte{224, 0, 0, 1}) }

// ReportGroups makes a workload's namespace tell the switches of its IPv4 multicast groups, within 100 ms. The reports
// that it sent when it joined them were dropped by the fence, and a switch that snoops may not ask for two minutes.
func ReportGroups(nsPath string) error {
	err := within(nsPath, func() error {
		if !slices.ContainsFunc(socktab.MulticastGroups(proc.ThisThread, unix.AF_INET), needsReport) {
			return nil
		}
		return withLink(eth0, func(_ *netlink.Handle, link netlink.Link) error {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_IGMP)
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			// A general query (RFC 3376, 4.1). With a time to live of 0 only this namespace gets it.
			query := []byte{0x11, 1, 0xee, 0xfe, 11: 0}
			if err := errors.Join(
				unix.SetsockoptIPMreqn(fd, unix.SOL_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: int32(link.Attrs().Index)}),
				unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_MULTICAST_TTL, 0),
			); err != nil {
				return err
			}
			return unix.Sendto(fd, query, 0, &unix.SockaddrInet4{Addr: [4]byte(net.IPv4allsys.To4())})
		})
	})
	return errs.Wrap(err, "report the multicast groups of %s", where(nsPath))
}
