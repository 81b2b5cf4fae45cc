package sockets

import (
	"io"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/worker/network"
)

// LockPorts drops the TCP segments that pass the host's loopback to or from these listeners, until the result is closed or
// this process dies. Those with CRIU's mark pass.
func LockPorts(workload string, listeners []netip.AddrPort) (io.Closer, error) {
	lock, err := ownedTable("drover-set-"+workload, func(c *nftables.Conn, t *nftables.Table) error { return addLock(c, t, listeners) })
	return lock, errs.WrapAs(errs.Failed, err, "lock the loopback connections of service %s", workload)
}

func addLock(c *nftables.Conn, t *nftables.Table, listeners []netip.AddrPort) error {
	add := inputChain(c, t)
	add(nft.MarkIs(network.CRIUMark), nft.Accept)
	sets, err := portSets(c, t, listeners, 0)
	if err != nil {
		return err
	}
	local := slices.Concat(nft.FromLoopback, nft.IsTCP)
	for addr, ports := range sets {
		add(local, nft.PortIn(nft.Destination, ports), listenerIs(nft.Destination, addr), nft.Drop)
		add(local, nft.PortIn(nft.Source, ports), listenerIs(nft.Source, addr), nft.Drop)
	}
	return c.Flush()
}
