package sockets

import (
	"net/netip"
	"testing"
)

func TestAWorkerKnowsWhetherABarrierFellWhileNoneRan(t *testing.T) {
	gateOwnNetwork(t)
	b := Barrier{Workload: "web", TCP: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:80")}}
	if err := b.Raise(); err != nil {
		t.Fatal(err)
	}
	var first, second Barriers
	if first.Resume(b, false); first.HasFallen("web") {
		t.Error("one that stands has fallen")
	}
	if err := b.Lift(); err != nil { // as a firewall does
		t.Fatal(err)
	}
	defer second.Close()
	second.Resume(b, false)
	if problems := second.Check(); len(problems) > 0 || len(gateMust(b.count())) == 0 || !second.HasFallen("web") {
		t.Errorf("after its repair: %v, fallen %v", problems, second.HasFallen("web"))
	}
	if err := second.Lift(b); err != nil || second.HasFallen("web") {
		t.Errorf("it still counts for the next move: %v", err)
	}
}
