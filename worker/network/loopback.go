package network

import (
	"net/netip"

	"drover/internal/errs"
)

// CRIUMark is the mark of the packets that CRIU itself sends to restore a connection.
const CRIUMark = criuMark

// PrimeLoopback does for connections at 127.0.0.1 and ::1 in the host's network what Prime does for others.
func PrimeLoopback() error {
	priming.Lock()
	defer priming.Unlock()
	_ = converse(netip.IPv6Loopback(), netip.IPv6Loopback()) // the host may have no IPv6
	local := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	return errs.WrapAs(errs.Failed, converse(local, local), "prime round-trip times on loopback")
}
