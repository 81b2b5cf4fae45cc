package recovery

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// chooseFor returns the restore point that o asks for, wherever it lies. If o.To names a host that lacks it, the result
// is another host's copy, which fetch brings there.
func (rc *Recovery) chooseFor(ctx context.Context, w record.Workload, o api.RecoverOptions) (api.Point, error) {
	own, lacks := rc.ChoosePoint(ctx, w, o)
	if o.To == "" {
		return own, lacks
	}
	if _, err := rc.fleet.Awake(o.To); err != nil {
		return own, err
	}
	anywhere := o
	anywhere.To = ""
	best, err := rc.ChoosePoint(ctx, w, anywhere)
	switch {
	case err != nil && lacks != nil:
		return best, err
	case err != nil, lacks == nil && own.Compare(best.Point) >= 0:
		return own, nil //nolint:nilerr // the named host has a point that will do
	}
	return best, nil
}

// fetch copies a restore point to a host, and returns that host's copy.
func (rc *Recovery) fetch(ctx context.Context, w record.Workload, p api.Point, to string) (api.Point, error) {
	if p.Offsite != "" {
		return rc.Archive.Fetch(ctx, w, p, nil)
	}
	if to == "" || to == p.Host {
		return p, nil
	}
	rc.node.Log.Info("a restore point is fetched for a recovery", "workload", w.Name, "from", p.Host, "to", to, "bytes", p.Bytes)
	if err := rc.protection.CopyPoint(ctx, w, p, to); err != nil {
		return p, errs.New(errs.KindOf(err), "fetch the restore point of %s from %s to %s: %w", w.Name, p.Host, to, err).
			WithNext("repeat the command; or recover it where the point lies, with --to %s", p.Host)
	}
	there, err := rc.protection.PointsOn(ctx, to, []record.Workload{w})
	if err != nil {
		return p, err
	}
	i := slices.IndexFunc(there, func(q api.Point) bool { return q.Compare(p.Point) == 0 && q.Damage == "" })
	if i < 0 {
		return p, errs.New(errs.Conflict, "the restore point of %s was replaced on %s while it was fetched", w.Name, p.Host).
			WithNext("repeat the command")
	}
	return there[i], nil
}
