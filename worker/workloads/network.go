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

// hasNetNS reports whether the workload has a network namespace of its own.
func hasNetNS(s workload.Spec) bool { return s.Kind == workload.Run && s.Address != "" }

// netns returns the path of a workload's network namespace, or "" if it uses the host's.
func (h *Host) netns(s workload.Spec) string {
	if !hasNetNS(s) {
		return ""
	}
	return filepath.Join(h.cfg.RunDir, "netns", s.Name)
}

// namesIn returns the network namespace in which the keeper forwards DNS queries. It returns "" for the host's network,
// which needs no forwarding, and for an isolated one, which must have none.
func (h *Host) namesIn(s workload.Spec) string {
	if s.Link == network.Nowhere {
		return ""
	}
	return h.netns(s)
}

// prefix returns a validated spec's address.
func prefix(s workload.Spec) netip.Prefix {
	p, _ := netip.ParsePrefix(s.Address)
	return p
}

// addressFree refuses a workload whose address this host or another machine in its network has already. An adopted tree
// may use one of this host's own.
func (h *Host) addressFree(ctx context.Context, s workload.Spec) error {
	if !hasNetNS(s) || s.Link == network.Nowhere {
		return nil
	}
	who, err := h.cfg.Prober.Holder(ctx, s.Link, prefix(s))
	if err != nil || who == "" {
		return err
	}
	return workload.AddressTaken(s, who)
}

// connect sets up the workload's address, fenced if asked. In the host's network the fence is created first.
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

// disconnect removes the address and its fence from this host.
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

// unlock removes a dump's network lock from the host's network. For a tree with its own namespace it does nothing,
// because that is deleted as a whole.
func (h *Host) unlock(s workload.Spec, table string) error {
	if hasNetNS(s) || table == "" {
		return nil
	}
	c, err := nftables.New()
	if err != nil {
		return errs.New(errs.Failed, "open nftables: %w", err)
	}
	t := &nftables.Table{Family: nftables.TableFamilyINet, Name: table}
	c.AddTable(t) // so that deleting one that is gone is not an error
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
	h.tasks.Go(func() { h.home(h.ctx, s) }) // keep route changes out of the blackout
	return nil
}

// home routes this host's own traffic to the workload's network namespace. Remote clients do not depend on it.
func (h *Host) home(ctx context.Context, s workload.Spec) {
	if !hasNetNS(s) || s.Link == network.Nowhere {
		return
	}
	if err := network.Home(ctx, h.netns(s), prefix(s), s.Link); err != nil && ctx.Err() == nil && errs.KindOf(err) != errs.NotFound {
		h.log.Warn("this host may not reach a workload on it", "workload", s.Name, "address", s.Address, "error", err)
	}
}

// unfence opens the fence and announces the address to the neighbours and this host. It deletes the fence's rules last,
// because that is slow.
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
	h.home(ctx, s) // not concurrently with Unfence: a half-removed fence may look closed
	h.reportGroups(s)
	return network.Unfence(ctx, ns, addr)
}
