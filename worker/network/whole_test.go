package network

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestAnAddressThatAWorkloadAddsIsFencedAndAnnouncedLikeItsFirst(t *testing.T) {
	for _, first := range families {
		t.Run(first.name, func(t *testing.T) {
			l := newLAN(t)
			l.host("client", families[0].client, families[1].client)
			l.host("alpha", first.alpha)
			l.host("beta", first.beta)
			source := l.workload("alpha", "source", Config{Address: first.address})
			target := l.workload("beta", "target", Config{Address: first.address, Fenced: true})
			added := []netip.Prefix{netip.MustParsePrefix("10.0.0.51/24"), netip.MustParsePrefix("fd07::51/64")}
			for _, a := range added {
				for _, name := range []string{"source", "target"} {
					l.in(name, func() error {
						return withLink(eth0, func(h *netlink.Handle, link netlink.Link) error {
							return addAddress(h, link, &netlink.Addr{IPNet: ipNet(a), Flags: unix.IFA_F_NODAD})
						})
					})
					echo(l.listen(l.path(name), port(a.Addr())))
				}
				if _, err := l.dial(l.path("client"), port(a.Addr()), time.Minute); err != nil {
					t.Fatal(err)
				}
			}
			if err := Fence(ctx, source, first.address.Addr()); err != nil {
				t.Fatal(err)
			}
			for _, a := range added {
				if _, err := l.dial(l.path("client"), port(a.Addr()), 100*time.Millisecond); err == nil {
					t.Errorf("%s answers behind a fence", a)
				}
				l.in("client", func() error {
					holders, err := WhoHas(ctx, eth0, a.Addr(), 100*time.Millisecond)
					if len(holders) > 0 {
						t.Errorf("%s is answered for by %s behind a fence", a, holders)
					}
					return err
				})
			}
			if err := errors.Join(Open(ctx, target, first.address.Addr()), Announce(ctx, target, first.address.Addr())); err != nil {
				t.Fatal(err)
			}
			for _, a := range added {
				eventually(t, "the client learns of the target", func() bool { return l.neighbour("client", a.Addr().String()) == mac(t, target) })
				if _, err := l.dial(l.path("client"), port(a.Addr()), time.Minute); err != nil {
					t.Error(err)
				}
			}
			if err := Unfence(ctx, target, first.address.Addr()); err != nil || len(tables(t, target)) > 0 {
				t.Errorf("%v; left: %v", err, tables(t, target))
			}
		})
	}
}
