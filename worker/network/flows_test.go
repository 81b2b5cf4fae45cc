package network

import (
	"net/netip"
	"testing"

	"drover/internal/linux/conntrack"
)

// FuzzFlows holds that the kernel is told of a source's flows as they were listed, and only of those to the address.
func FuzzFlows(f *testing.F) {
	f.Add([]byte(`[{"proto":6,"client":"10.0.0.1:4","public":"10.0.0.2:80","inner":"10.88.0.2:80","state":3}]`))
	f.Add([]byte(`[{"proto":17,"client":"[fd00::1]:4","public":"[fd00::2]:53","inner":"[fd01::2]:53"}]`))
	f.Add([]byte(`[{"proto":6,"client":"[fd00::1]:4","public":"10.0.0.2:80"}]`))
	f.Add([]byte(`[{"proto":6}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, public := range []netip.Addr{{}, netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("fd00::2")} {
			all, _ := ParseFlows(b, public, nil)
			for _, flow := range all {
				sent := conntrack.Decode(conntrack.Encode(flow))
				if from, to := sent.Client, sent.Public; from != flow.Client || to != flow.Public || to.Addr() != public || !from.IsValid() {
					t.Errorf("%+v has become %s to %s", flow, from, to)
				}
			}
		}
	})
}
