package address

import (
	"context"
	"net"
	"net/netip"

	"drover/internal/errs"
	"drover/worker/network"
)

// segment is an address in a layer-2 network that the hosts share.
type segment struct {
	host     Host
	workload string
	link     string // "" is the one with an address in the same subnet
	prefix   netip.Prefix
}

func (s segment) Addr() netip.Addr { return s.prefix.Addr() }
func (segment) Connected() bool    { return true }

func (s segment) Holder(ctx context.Context) (string, error) {
	who, err := s.host.Prober.Holder(ctx, s.link, s.prefix)
	if who == "" && err == nil {
		err = CanAsk(s.link, s.prefix)
	}
	return who, err
}

// CanAsk returns an errs.Refused with ErrUnknown if silence on a link says nothing about an address, because it has
// neither ARP nor neighbour discovery.
func CanAsk(link string, address netip.Prefix) error {
	link, err := network.LinkFor(link, address)
	if err != nil {
		return err
	}
	l, err := net.InterfaceByName(link)
	if err == nil && len(l.HardwareAddr) != 6 {
		return errs.New(errs.Refused, "%s is no Ethernet link: %w", link, ErrUnknown)
	}
	return err
}

// publish opens the fence in a namespace, announces the address and calls then. It deletes the fence's rules last,
// because that is slow.
func (s segment) publish(ctx context.Context, ns string, then func()) error {
	if err := network.Open(ctx, ns, s.Addr()); err != nil {
		return err
	}
	if err := s.announce(ctx, ns); err != nil {
		return err
	}
	then() // not concurrently with Unfence: a half-removed fence may look closed
	s.host.reachable()
	return network.Unfence(ctx, ns, s.Addr())
}

// announce tells the neighbours that the address is in a namespace, and fails only if it is not. Any other failure only
// delays clients, so it does not hold up the tree.
func (s segment) announce(ctx context.Context, ns string) error {
	if err := network.Announce(ctx, ns, s.Addr()); errs.KindOf(err) == errs.NotFound {
		return err
	} else if err != nil && ctx.Err() == nil {
		s.host.Log.Warn("neighbours may not find a workload at once", "workload", s.workload, "error", err)
	}
	return nil
}
