package workloads

import (
	"context"

	"drover/engine"
	"drover/engine/criu"
	"drover/worker/internal/state/records"
)

// features returns those of this host's CRIU, or none if they are unknown.
func (c Config) features(ctx context.Context) engine.Features {
	if c.Features == nil {
		return engine.Features{}
	}
	return c.Features(ctx)
}

// restoresLazily reports whether this host's CRIU can restore a tree before its memory is there.
func (c Config) restoresLazily(ctx context.Context) bool {
	if c.Features != nil {
		return c.Features(ctx).LazyPages
	}
	f, _ := criu.New(criu.Config{Path: c.CRIU}).Probe(ctx) // the restore reports a CRIU that does not work
	return f.LazyPages
}

// mayHideFilter reports whether a tree's keeper can hide drover's seccomp filter from the CRIU of this host
// (engine.Options.NoRing). That depends on CRIU's internals, and the keeper may be of an earlier release than the
// worker. Without it, the filter is dumped like any other, which takes a little longer.
func (h *Host) mayHideFilter(ctx context.Context, r records.Record) bool {
	now := testedKeeper{criu: h.cfg.features(ctx).Version, pid: r.Pid, birth: r.Birth}
	if !engine.Older("4.2.99", now.criu) { // every release was tested with 4.2
		return true
	}
	known := &h.entry(r.Spec.Name).tested
	if known.Load() == now {
		return true
	}
	if f, err := h.here.Keeper(r.Spec.Name).Probe(ctx); err != nil || f.Untested() {
		return false
	}
	known.Store(now)
	return true
}

// testedKeeper says that the keeper of a tree was tested with a version of CRIU. It saves a probe at each restore point.
type testedKeeper struct {
	criu  string
	pid   int
	birth uint64
}
