package workloads

import (
	"context"
	"errors"
	"net/netip"
	"path/filepath"

	"github.com/google/nftables"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/network"
)

// netKey is CRIU's name for a tree's network namespace, which drover makes on each host.
const netKey = "drover-net"

// hasNetNS says whether the workload has a network namespace of its own.
func hasNetNS(s workload.Spec) bool { return s.Kind == workload.Run && s.Address != "" }

// netns is where a workload's network namespace is bound, "" if it lives in the host's.
func (h *Host) netns(s workload.Spec) string {
	if !hasNetNS(s) {
		return ""
	}
	return filepath.Join(h.cfg.RunDir, "netns", s.Name)
}

// namesIn is the network namespace in which the workload's keeper answers name lookups, "" for none: in the host's it need not, and from a
// network that is connected to nothing no question gets out.
func (h *Host) namesIn(s workload.Spec) string {
	if s.Link == network.Nowhere {
		return ""
	}
	return h.netns(s)
}

// prefix is the spec's address; valid because the spec is.
func prefix(s workload.Spec) netip.Prefix {
	p, _ := netip.ParsePrefix(s.Address)
	return p
}

// addressFree refuses a workload whose address this host or another machine in its network has already. An adopted tree may use one of this
// host's own.
func addressFree(ctx context.Context, s workload.Spec) error {
	if !hasNetNS(s) || s.Link == network.Nowhere {
		return nil
	}
	who, err := network.Holder(ctx, s.Link, prefix(s), network.AnswersTake)
	if err != nil || who == "" {
		return err
	}
	return workload.AddressTaken(s, who)
}

// connect makes the workload's address, behind a fence if fenced. An address on the host itself is fenced before it is there.
func (h *Host) connect(ctx context.Context, s workload.Spec, fenced bool) error {
	if s.Address == "" {
		return nil
	}
	if hasNetNS(s) {
		cfg := network.Config{Address: prefix(s), Link: s.Link}
		if s.Gateway != "" {
			gw, err := netip.ParseAddr(s.Gateway)
			if err != nil {
				return errs.New(errs.Invalid, "gateway %q: %w", s.Gateway, err)
			}
			cfg.Gateway = gw
		}
		cfg.Fenced = fenced
		return network.Create(ctx, h.netns(s), cfg)
	}
	if fenced {
		if err := network.Fence(ctx, "", prefix(s).Addr()); err != nil {
			return err
		}
	}
	return network.HoldAddress(ctx, s.Link, prefix(s))
}

// disconnect takes the address off this host, and the fence.
func (h *Host) disconnect(ctx context.Context, s workload.Spec) error {
	if s.Address == "" {
		return nil
	}
	if hasNetNS(s) {
		h.closePlug(s.Name)
		return network.Delete(ctx, h.netns(s))
	}
	addr := prefix(s).Addr()
	return errors.Join(network.DropAddress(ctx, addr), network.Unfence(ctx, "", addr))
}

// unlock removes the network lock that a dump of a tree in the host's network has left here. Others' locks stay: a namespace of
// the tree's own goes as a whole.
func (h *Host) unlock(s workload.Spec, table string) error {
	if hasNetNS(s) || table == "" {
		return nil
	}
	c, err := nftables.New()
	if err != nil {
		return errs.New(errs.Failed, "open nftables: %w", err)
	}
	t := &nftables.Table{Family: nftables.TableFamilyINet, Name: table}
	c.AddTable(t) // so that deleting one that is gone is no error
	c.DelTable(t)
	if err := c.Flush(); err != nil {
		return errs.New(errs.Failed, "remove CRIU's network lock %s: %w", table, err)
	}
	return nil
}

func (h *Host) fence(ctx context.Context, s workload.Spec) error {
	if s.Address == "" {
		return nil
	}
	if err := network.Fence(ctx, h.netns(s), prefix(s).Addr()); err != nil {
		return err
	}
	h.tasks.Go(func() { h.home(h.ctx, s) }) // the tree stands still: nobody waits for a route
	return nil
}

// home has this host reach a workload's own network as other hosts do. Its clients elsewhere do not depend on it.
func (h *Host) home(ctx context.Context, s workload.Spec) {
	if !hasNetNS(s) || s.Link == network.Nowhere {
		return
	}
	if err := network.Home(ctx, h.netns(s), prefix(s), s.Link); err != nil && ctx.Err() == nil && errs.KindOf(err) != errs.NotFound {
		h.log.Warn("this host may not reach a workload on it", "workload", s.Name, "address", s.Address, "error", err)
	}
}

// unfence shows the address and tells the neighbours and this host where it is. Then it clears away what the fence was
// made of, which takes longer.
func (h *Host) unfence(ctx context.Context, s workload.Spec) error {
	if s.Address == "" {
		return nil
	}
	ns, addr := h.netns(s), prefix(s).Addr()
	if err := network.Open(ctx, ns, addr); err != nil {
		return err
	}
	if err := network.Announce(ctx, ns, addr); err != nil {
		return err
	}
	h.home(ctx, s) // not beside Unfence: a fence that is just being removed may look as if it stood
	return network.Unfence(ctx, ns, addr)
}
