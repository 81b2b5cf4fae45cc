package recovery

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// chooseAnywhere is chooseFor, but returns an off-site point if no host has one that fits as well. In that case the
// result's Host is the host that is to fetch the point.
func (rc *Recovery) chooseAnywhere(ctx context.Context, w record.Workload, o api.RecoverOptions) (api.Point, error) {
	own, lacks := rc.chooseFor(ctx, w, o)
	if w.Protection == nil || w.Protection.Offsite == nil {
		return own, lacks
	}
	var far api.Point
	if own.Host != "" {
		var better bool
		var unknown error
		if far, better, unknown = rc.Archive.Better(ctx, w, own, o.Point, o.To); !better {
			return own, cmp.Or(lacks, unknown)
		}
		best, err := protection.ChoosePoint(w, []api.Point{own, far}, api.RecoverOptions{Point: o.Point}, func(string) int64 { return 0 })
		if err != nil || best.Offsite == "" { // the off-site point was abandoned, or own covers the held output
			return own, lacks
		}
	} else {
		var err error
		if far, err = rc.Archive.Find(ctx, w, w.Protection.Offsite.Target, o.Point, o.To); err != nil {
			if errs.KindOf(err) == errs.NotFound {
				return own, lacks
			}
			return own, errs.New(errs.KindOf(err), "%w; and off-site: %w", lacks, err).WithNext("%s", errs.NextOf(err))
		}
	}
	if !o.Point.IsZero() {
		return far, nil
	}
	hosts := rc.protection.PointsOf(ctx, []record.Workload{w})
	err := onlyOffsite(w, far, o, hosts)
	if err != nil && lacks != nil && slices.ContainsFunc(hosts.Points, func(p api.Point) bool { return p.Damage == "" && p.Compare(far.Point) >= 0 }) {
		return own, lacks // lacks names a point on a host that is at least as new
	}
	return far, err
}

// onlyOffsite refuses an off-site point while a host has a newer one that is damaged, or may have one and is silent.
func onlyOffsite(w record.Workload, far api.Point, o api.RecoverOptions, hosts api.PointList) error {
	at := far.Time.UTC().Format(time.RFC3339)
	accept := "drover recover " + w.Name + " --point " + at
	if o.Off != "" {
		accept += " --off " + o.Off + " --reason TEXT"
	}
	if i := slices.IndexFunc(hosts.Points, func(p api.Point) bool { return p.Compare(far.Point) > 0 }); i >= 0 {
		return errs.New(errs.Failed, "the newest restore point of %s, on %s, cannot be used, and the off-site one is from %s", w.Name, hosts.Points[i].Host, at).
			WithNext("drover list points %s says why; to accept the older point, without what came after it: %s", w.Name, accept)
	}
	silent := slices.DeleteFunc(hosts.Unheard, func(host string) bool {
		on := w.Points.On(host)
		return on.Host != "" && on.Epoch < far.Epoch
	})
	if len(silent) == 0 {
		return nil
	}
	return errs.New(errs.Unavailable, "%s may have a newer restore point of %s than the off-site one from %s, and does not answer", strings.Join(silent, " or "), w.Name, at).
		WithNext("bring %s back; or accept the off-site point, without what came after it: %s", strings.Join(silent, " and "), accept)
}
