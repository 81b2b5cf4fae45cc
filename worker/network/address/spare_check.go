package address

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"drover/internal/errs"
	"drover/internal/linux/socktab"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/network"
)

// second is what remains if the host cannot do without its address.
const second = "or choose a free address for --address, without --spare, and point the clients at that"

// IsOwn reports whether the host needs an address for itself. One that somebody has added by hand for a service is not such.
func (x *SpareExchange) IsOwn(addr netip.Addr) bool {
	own, has, _ := network.OwnAddress(addr) // adding the address then fails too
	return has && (own.Leased || files.Assigns(addr) || x.Worker.isAt(addr))
}

// RefuseOwn fails if IsOwn. advice is how to give a spare.
func (x *SpareExchange) RefuseOwn(addr netip.Addr, advice string) error {
	if !x.IsOwn(addr) {
		return nil
	}
	own, _, _ := network.OwnAddress(addr)
	if own.Leased {
		return x.refuseLeased(addr)
	}
	return errs.New(errs.Refused, "%s is the own address of %s, which needs another before that can move", addr, x.Host).
		WithNext("%s; SPARE is a free address in %s", advice, own.Prefix.Masked())
}

func (x *SpareExchange) refuseLeased(addr netip.Addr) error {
	return errs.New(errs.Refused, "%s has %s from DHCP or from a router's advertisement, and would get it again after a move", x.Host, addr).
		WithNext("exclude it from the leases and configure it statically on %s, then give --spare; %s", x.Host, second)
}

// Check refuses what Offer would, and returns the files that it would change.
func (x *SpareExchange) Check(ctx context.Context, req workerapi.SpareRequest) (changed []string, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isOffered(req) {
		return nil, nil
	}
	_, changed, err = x.plan(ctx, req)
	return changed, err
}

// IsOffered reports whether an address waits for a workload.
func (x *SpareExchange) IsOffered(addr netip.Addr) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.changes[addr].Stage == offered
}

// WasOwn reports whether this host knows that an address has been a host's own, and has gone to a workload.
func (x *SpareExchange) WasOwn(addr netip.Addr) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.changes[addr].Stage == given || x.changes[addr].Stage == inherited
}

// IsSpare reports whether the host has got an address as a spare, so that no client knows it.
func (x *SpareExchange) IsSpare(addr netip.Addr) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(x.changes)), func(c change) bool { return c.Spare == addr })
}

// plan returns the change for a request, and the files that it rewrites.
func (x *SpareExchange) plan(ctx context.Context, req workerapi.SpareRequest) (c change, changed []string, err error) {
	addr := req.Address.Addr()
	own, isOwn, err := network.OwnAddress(addr)
	switch {
	case err != nil:
		return c, nil, err
	case x.isChanging():
		return c, nil, errs.New(errs.Conflict, "an address of %s is being changed", x.Host).WithNext("repeat the command in a minute")
	case !isOwn:
		return c, nil, errs.New(errs.Invalid, "%s is not the own address of %s", addr, x.Host).WithNext("leave out --spare")
	case own.Leased:
		return c, nil, x.refuseLeased(addr)
	case own.Prefix.IsSingleIP():
		return c, nil, errs.New(errs.Refused, "%s has %s without a subnet, so no other host can answer there", x.Host, own.Prefix).
			WithNext("use an announced cluster network; see drover network add --help")
	case own.Prefix != req.Address:
		return c, nil, errs.New(errs.Invalid, "%s has the address as %s, not as %s", x.Host, own.Prefix, req.Address).WithNext("write it that way")
	}
	if err := x.checkSpare(ctx, own, req.Spare); err != nil {
		return c, nil, err
	}
	if changed, err = x.checkHost(ctx, own.Link, addr, req.Spare); err != nil {
		return c, nil, errs.New(errs.KindOf(err), "on %s, %w", x.Host, err).WithNext("%s; %s", errs.NextOf(err), second)
	}
	c = change{Address: own.Prefix, Spare: req.Spare, Link: own.Link, Boot: x.Boot}
	if c.Lines, err = x.Worker.edits(ctx, req); err != nil {
		return c, nil, errs.Wrap(err, "the worker of %s cannot follow to %s", x.Host, req.Spare)
	}
	if len(c.Lines) > 0 {
		changed = append(changed, x.Worker.File)
	}
	return c, changed, nil
}

func (x *SpareExchange) isChanging() bool {
	for _, c := range x.changes {
		if c.Stage == begun || c.Stage == offered {
			return true
		}
	}
	return x.restarting
}

func (x *SpareExchange) checkSpare(ctx context.Context, own network.Own, spare netip.Addr) error {
	advice := "choose a free address in " + own.Prefix.Masked().String()
	if !isUsable(own.Prefix, spare) {
		return errs.New(errs.Invalid, "the spare %s is no other address for a host in the subnet of %s", spare, own.Prefix).WithNext("%s", advice)
	}
	if err := CanAsk(own.Link, own.Prefix); err != nil {
		return err
	}
	who, err := network.Holder(ctx, own.Link, netip.PrefixFrom(spare, own.Prefix.Bits()), network.AnswersTake)
	last := x.changes[own.Prefix.Addr()]
	if who == "" || who == workload.ThisHost && last.Stage == returned && last.Spare == spare {
		return err
	}
	if who == workload.ThisHost {
		who = x.Host
	}
	return errs.New(errs.Conflict, "the spare %s is in use: %s has it", spare, who).WithNext("%s", advice)
}

// isUsable reports whether a host that has own could have spare instead.
func isUsable(own netip.Prefix, spare netip.Addr) bool {
	isEdge := spare == own.Masked().Addr() || spare.Is4() && !own.Contains(spare.Next())
	return own.Contains(spare) && spare != own.Addr() && !isEdge
}

// checkHost refuses a replacement that would not last, or that would cut connections.
func (x *SpareExchange) checkHost(ctx context.Context, link string, from, to netip.Addr) (changed []string, err error) {
	if changed, err = files.Check(ctx, linkNamed(link), from, to); err != nil {
		return nil, err
	}
	masked, err := network.Masqueraded(from)
	if err == nil && len(masked) > 0 {
		err = errs.New(errs.Refused, "the firewall gives connections the source %s, and Linux would cut them: %d, such as that from %s to %s",
			from, len(masked), masked[0].Client, masked[0].Public).WithNext("repeat the command when those have ended")
	}
	return changed, err
}

// isConnectedAt reports whether a TCP connection has its local end at an address, and at a port that counts.
func isConnectedAt(addr netip.Addr, counts func(port uint16) bool) bool {
	all, err := socktab.ListTCP(1 << socktab.Established)
	return err != nil || slices.ContainsFunc(all, func(s socktab.TCP) bool {
		return s.Local.Addr().Unmap() == addr && counts(s.Local.Port())
	})
}

// splitPort splits HOST:PORT. A text without a port is all host.
func splitPort(text string) (host string, port uint16) {
	host, digits, err := net.SplitHostPort(text)
	if err != nil {
		return text, 0
	}
	n, _ := strconv.ParseUint(digits, 10, 16)
	return host, uint16(n)
}
