package network

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// restoredTimeout returns the retransmission timeout of a connection that is made as CRIU does it.
func restoredTimeout(c image.Connection) (time.Duration, error) {
	fd, err := unix.Socket(familyOf(c.Peer.Addr()), unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, 1), unix.Bind(fd, socketAddress(c.Local)), unix.Connect(fd, socketAddress(c.Peer)))
	info, failed := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return time.Duration(info.Rto) * time.Microsecond, errors.Join(err, failed)
}

func TestAPrimedConnectionDoesNotWaitThreeSeconds(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lan, address netip.Prefix, client netip.Addr) {
		ns := l.workload("alpha", "web", Config{Address: address, Fenced: true})
		c := image.Connection{Local: netip.AddrPortFrom(address.Addr(), 7000), Peer: netip.AddrPortFrom(client, 40000)}
		var before, after time.Duration
		l.in("web", func() (err error) { before, err = restoredTimeout(c); return err })
		if err := Prime(ns, []image.Connection{c}); err != nil {
			t.Fatal(err)
		}
		l.in("web", func() (err error) { after, err = restoredTimeout(c); return err })
		if after >= before {
			t.Errorf("the timeout is %s, and %s without priming", after, before)
		}
		l.in("web", func() error {
			rules, err := netlink.RuleListFiltered(familyOf(client), &netlink.Rule{Table: primeTable}, netlink.RT_FILTER_TABLE)
			if len(rules) > 0 {
				t.Errorf("left: %v", rules)
			}
			return err
		})
	})
}
