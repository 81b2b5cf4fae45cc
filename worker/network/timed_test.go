package network

import (
	"errors"
	"math"
	"net/netip"
	"os"
	"testing"
	"time"

	"drover/worker/tree/cgroup"
)

func emptyCgroup(t *testing.T) string {
	t.Helper()
	mount, noMount := cgroup.Mount()
	group, err := os.MkdirTemp(mount, "drover-test-")
	if err := errors.Join(noMount, err); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.Remove(group) })
	return group
}

func TestATimedFenceHidesOnlyItsAddressAndOnlyAfterItsDeadline(t *testing.T) {
	withAndWithoutTCX(t, timedFenceHidesItsAddress)
}

func timedFenceHidesItsAddress(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lan, address netip.Prefix, _ netip.Addr) {
		group := emptyCgroup(t)
		ns := l.workload("alpha", "redis", Config{Address: address})
		echo(l.listen(ns, port(address.Addr())))
		want := func(what string, err error, answers bool) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			l.forget("client")
			within := map[bool]time.Duration{true: time.Minute, false: 200 * time.Millisecond}[answers]
			if _, err := l.dial(l.path("client"), port(address.Addr()), within); (err == nil) != answers {
				t.Fatalf("%s: a connection: %v", what, err)
			}
		}
		unsaved := func() error { return nil }
		other := TimedFence{Cgroup: group, Link: eth0, Address: address.Addr().Next()} // as on a link that trees share
		want("another address is fenced", within(ns, func() error { return other.Raise(0, unsaved) }), true)
		shared := TimedFence{Cgroup: group, Link: eth0, Address: address.Addr()}
		want("its address is fenced", within(ns, func() error { return shared.Raise(0, unsaved) }), false)
		want("that fence is removed", within(ns, shared.Remove), true)
		own := TimedFence{Cgroup: group, NetNS: ns, Address: address.Addr().Next()}
		want("a tree's own namespace is fenced as a whole", own.Raise(0, unsaved), false)
		want("that fence is removed too", own.Remove(), true)
		f := TimedFence{Cgroup: group, NetNS: ns, Address: address.Addr()}
		want("before the deadline", f.Raise(math.MaxInt64, unsaved), true)
		want("after the deadline", f.Extend(1), false)
		want("removed twice", errors.Join(f.Remove(), f.Remove()), true)
	})
}
