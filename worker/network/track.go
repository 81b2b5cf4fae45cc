package network

import (
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/conntrack"
)

// translating keeps AddFlows from installing a NAT entry between Track's lookup and its write, which would replace that.
// The members of a set do both at the same time.
var translating sync.RWMutex

// Track tells the host's connection tracker of connections that are about to be restored in the host's network. A
// stateful firewall would otherwise drop their segments: as new ones to a closed port, or as invalid if the tracker has
// an entry with old sequence numbers, from when the workload last ran here. NAT entries are still valid, and are kept.
func Track(connections []image.Connection) error {
	if len(connections) == 0 || !conntrack.InUse() { // a host that tracks connections has entries for the worker's own
		return nil
	}
	translating.RLock()
	defer translating.RUnlock()
	flows, err := Tracked(connections)
	if err != nil {
		return err
	}
	flows = slices.DeleteFunc(flows, func(f Flow) bool { return f.Inner != f.Public || f.Masked.IsValid() })
	for i, f := range flows {
		flows[i] = OpenFlow(f.Client, f.Public)
	}
	return replaceFlows(flows)
}

// TracksDatagrams reports whether the host's connection tracker has an entry for UDP between two ends. It gets one only
// when a datagram has passed all of the firewall.
func TracksDatagrams(from, to netip.AddrPort) (bool, error) {
	c, err := conntrack.Open()
	if err != nil {
		return false, err
	}
	defer c.Close()
	_, found, err := c.Get(unix.IPPROTO_UDP, from, to)
	return found, errs.WrapAs(errs.Failed, err, "look up the datagrams from %s to %s", from, to)
}
