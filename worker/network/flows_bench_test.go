package network

import (
	"net/netip"
	"testing"
)

// BenchmarkFlows measures what a container's 100 forwarded connections add to the pause: the source lists them, and the
// target installs them.
func BenchmarkFlows(b *testing.B) {
	l := newLAN(b)
	l.host("alpha", "10.0.0.1/24")
	ns := l.workload("alpha", "redis", Config{Address: netip.MustParsePrefix("10.0.0.50/24")})
	public, flows := netip.MustParseAddrPort("10.0.0.50:80"), make([]Flow, 100)
	for i := range flows {
		flows[i] = OpenFlow(netip.AddrPortFrom(netip.MustParseAddr("10.0.0.9"), uint16(2000+i)), public)
		flows[i].Inner = netip.MustParseAddrPort("10.88.0.2:8080")
	}
	b.ReportAllocs()
	for b.Loop() {
		var listed []Flow
		if err := Within(ns, func() (err error) {
			if err = AddFlows(flows); err == nil {
				listed, err = Flows(public.Addr())
			}
			return err
		}); err != nil || len(listed) != len(flows) {
			b.Fatalf("%d flows are listed: %v", len(listed), err)
		}
	}
}
