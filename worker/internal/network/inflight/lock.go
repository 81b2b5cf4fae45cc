package inflight

import (
	"encoding/binary"
	"io"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/internal/network"
)

// Lock drops the TCP segments that pass the host's loopback to or from these listeners, until the result is closed or
// this process dies. Those with CRIU's mark pass.
func Lock(workload string, listeners []netip.AddrPort) (io.Closer, error) {
	lock, err := ownedTable("drover-set-"+workload, func(c *nftables.Conn, t *nftables.Table) error { return addLock(c, t, listeners) })
	return lock, errs.WrapAs(errs.Failed, err, "lock the loopback connections of workload %s", workload)
}

func addLock(c *nftables.Conn, t *nftables.Table, listeners []netip.AddrPort) error {
	add := inputChain(c, t)
	add(expr.VerdictAccept, meta(expr.MetaKeyMARK, binary.NativeEndian.AppendUint32(nil, network.CRIUMark)...))
	sets, err := portSets(c, t, listeners, 0)
	if err != nil {
		return err
	}
	local := slices.Concat(viaLoopback(), meta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP))
	for addr, ports := range sets {
		add(expr.VerdictDrop, local, portIn(destination, ports), addressIs(destination, addr))
		add(expr.VerdictDrop, local, portIn(source, ports), addressIs(source, addr))
	}
	return c.Flush()
}
