package network

import (
	"errors"
	"net/netip"
	"testing"

	"drover/engine/image"
)

// The members of a set are restored at the same time. A service tracks its connection to a published port, while the
// container behind that port installs the translation.
func TestTrackingAConnectionNeverUndoesItsTranslation(t *testing.T) {
	l := newLAN(t)
	l.namespace("host")
	lost, public := 0, netip.MustParseAddrPort("127.0.0.1:6380")
	for i := range uint16(300) {
		f := OpenFlow(netip.AddrPortFrom(public.Addr(), 40000+i), public)
		f.Inner = netip.MustParseAddrPort("10.89.0.2:6379")
		own, tracked := []image.Connection{{Local: f.Client, Peer: public}}, make(chan error)
		go func() { tracked <- within(l.path("host"), func() error { return Track(own) }) }()
		l.in("host", func() error {
			if err := errors.Join(AddFlows([]Flow{f}), <-tracked); err != nil {
				return err
			}
			translated, err := Translated(own)
			if !translated[own[0]] {
				lost++
			}
			return err
		})
	}
	if lost > 0 {
		t.Errorf("%d connections have lost their translation", lost)
	}
}
