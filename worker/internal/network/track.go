package network

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
)

// Track tells the host's connection tracker of connections that are about to be restored in the host's network. A
// stateful firewall would otherwise drop their segments: as new ones to a closed port, or as invalid if the tracker has
// an entry from an earlier stay, with old sequence numbers. Entries that translate are current, and stay.
func Track(connections []image.Connection) error {
	if len(connections) == 0 || !tracking() {
		return nil
	}
	flows, err := Tracked(connections)
	if err != nil {
		return err
	}
	flows = slices.DeleteFunc(flows, func(f Flow) bool { return f.Inner != f.Public || f.Masked.IsValid() })
	for i, f := range flows {
		flows[i] = OpenFlow(f.Client, f.Public)
	}
	return AddFlows(flows)
}

// tracking reports whether the host tracks connections. If it does, it has entries for the worker's own.
func tracking() bool {
	count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	return err == nil && strings.TrimSpace(string(count)) != "0"
}

// TracksDatagrams reports whether the host's connection tracker has an entry for UDP between two ends. It gets one only
// when a datagram has passed all of the firewall.
func TracksDatagrams(from, to netip.AddrPort) (bool, error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return false, errs.New(errs.Failed, "open the connection tracker: %w", err)
	}
	defer func() { go c.Close() }() // which may wait for a grace period of the kernel's
	found, err := track(c, nl.IPCTNL_MSG_CT_GET, netlink.Acknowledge, from.Addr(), func(e *netlink.AttributeEncoder) {
		Flow{Proto: unix.IPPROTO_UDP}.tuple(e, nl.CTA_TUPLE_ORIG, from, to)
	})
	return len(found) > 0, errs.WrapAs(errs.Failed, errs.Except(err, unix.ENOENT), "look up the datagrams from %s to %s", from, to)
}
