package network

import (
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

func TestAHostReachesAWorkloadWhoseMacvlanWasMadeAnew(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lan, address netip.Prefix, _ netip.Addr) {
		cfg := Config{Address: address}
		ns := l.workload("alpha", "redis", cfg)
		l.in("redis", func() error { return withLink(eth0, (*netlink.Handle).LinkDel) })
		l.in("alpha", func() error { return Create(ctx, ns, cfg) })
		l.in("alpha", func() error { return Home(ctx, ns, address, "") })
		echo(l.listen(ns, port(address.Addr())))
		if _, err := l.dial(l.path("alpha"), port(address.Addr()), 10*time.Second); err != nil {
			t.Error("its own host does not reach it: ", err)
		}
	})
}

func TestAWorkloadAndItsHostReachEachOtherUnlessItIsFenced(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lan, address netip.Prefix, _ netip.Addr) {
		links := func() (names []string) {
			l.in("alpha", func() error {
				return withHandle(func(h *netlink.Handle) error {
					all, err := list(h.LinkList)
					for _, link := range all {
						names = append(names, link.Attrs().Name)
					}
					return err
				})
			})
			return names
		}
		before := len(links())
		ns := l.workload("alpha", "redis", Config{Address: address, Fenced: true})
		home := func() {
			t.Helper()
			for range 2 { // the second finds it done
				l.in("alpha", func() error { return Home(ctx, ns, address, "") })
			}
		}
		echo(l.listen(ns, port(address.Addr())))
		home()
		if _, err := l.dial(l.path("alpha"), port(address.Addr()), 100*time.Millisecond); err == nil {
			t.Error("a fenced workload answers its own host")
		}

		if err := Open(ctx, ns, address.Addr()); err != nil {
			t.Fatal(err)
		}
		home()
		c, err := l.dial(l.path("alpha"), port(address.Addr()), time.Minute)
		if err != nil {
			t.Fatal("its own host does not reach it: ", err)
		}
		if ok, err := says(c, "ping", time.Minute); !ok {
			t.Fatal("its own host gets no answer: ", err)
		}
		own := c.LocalAddr().String()
		host, err := netip.ParseAddrPort(own)
		if err != nil {
			t.Fatal(err)
		}
		echo(l.listen(l.path("alpha"), port(host.Addr())))
		back, err := l.dial(ns, port(host.Addr()), time.Minute)
		if err != nil {
			t.Fatal("it does not reach its own host: ", err)
		}
		if ok, err := says(back, "ping", time.Minute); !ok {
			t.Fatal("it gets no answer from its own host: ", err)
		}

		if err := Fence(ctx, ns, address.Addr()); err != nil {
			t.Fatal(err)
		}
		if ok, _ := says(c, "lost", 100*time.Millisecond); ok {
			t.Error("a fenced workload answers on a connection of its own host")
		}
		home()
		if ok, _ := says(c, "lost", 100*time.Millisecond); ok {
			t.Error("a fenced workload answers on a connection of its own host, in some way")
		}
		if err := Unfence(ctx, ns, address.Addr()); err != nil {
			t.Fatal(err)
		}
		home()
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(io.LimitReader(c, 8)); string(b) != "lostlost" {
			t.Errorf("the connection does not go on: %q, %v", b, err)
		}
		if err := Delete(ctx, ns); err != nil {
			t.Fatal(err)
		}
		if now := links(); len(now) != before {
			t.Errorf("there are links left: %v", now)
		}
	})
}
