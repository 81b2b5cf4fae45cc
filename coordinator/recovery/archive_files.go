package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// PointFiles implements api.Calls. A copy is recorded in the audit trail before it begins, or logged if the record
// lacks the workload.
func (a *Archive) PointFiles(ctx context.Context, name string, req api.FilesRequest, send func(api.FilesPiece) error) error {
	w, target, err := a.workloadFor(name, req.PointChoice)
	if err != nil {
		return err
	}
	if req.Copy && w.Owner != "" {
		if err := a.node.Record(ctx, record.WorkloadCopy{Name: name, Path: node.Short(req.Path) + " of a restore point"}); err != nil {
			return err
		}
	} else if req.Copy {
		a.node.Log.Warn("files are copied from an off-site point", "workload", name, "from", target, "path", node.Short(req.Path), "by", node.By(ctx))
	}
	for try := 0; ; try++ {
		p, err := a.choose(ctx, w, target, req.PointChoice)
		if err != nil {
			return err
		}
		worker, err := a.fleet.Awake(p.Host)
		if err != nil {
			return err
		}
		begun := false
		err = worker.PointFiles(ctx, name, workerapi.PointRef{Target: p.Offsite, Dir: p.Dir, Key: w.PointsKey}, req.FilesQuery, func(piece workerapi.FilesPiece) error {
			if !begun {
				if err := send(api.FilesPiece{Point: &p}); err != nil {
					return err
				}
			}
			begun = true
			return send(api.FilesPiece{FilesPiece: piece})
		})
		if begun || try == 5 || errs.KindOf(err) != errs.Conflict { // Conflict means that a newer point has replaced p
			return errs.Wrap(err, "read the restore point of %s from %s on %s", name, p.Time.UTC().Format(time.RFC3339), cmp.Or(p.Offsite, p.Host))
		}
	}
}

// choose returns the point that c selects. Unless c asks for an off-site point, it takes one only if it fits better
// than the points on the hosts.
func (a *Archive) choose(ctx context.Context, w record.Workload, target string, c api.PointChoice) (api.Point, error) {
	if c.Offsite || c.From != "" {
		return a.Find(ctx, w, target, c.Point, "")
	}
	list := a.protection.PointsOf(ctx, []record.Workload{w})
	fit := slices.DeleteFunc(list.Points, func(p api.Point) bool {
		return p.Damage != "" || !c.Point.IsZero() && p.Time.After(c.Point)
	})
	if len(fit) == 0 && target != "" {
		if far, err := a.Find(ctx, w, target, c.Point, ""); errs.KindOf(err) != errs.NotFound {
			return far, err
		}
	}
	if len(fit) == 0 && len(list.Unheard) > 0 {
		return api.Point{}, errs.New(errs.Unavailable, "the restore points of %s are on %s, which does not answer", w.Name, node.Listed(list.Unheard)).WithNext("drover list hosts")
	}
	if len(fit) == 0 {
		which := ""
		if !c.Point.IsZero() {
			which = " that is as old"
		}
		return api.Point{}, errs.New(errs.NotFound, "%s has no intact restore point%s", w.Name, which).WithNext("drover list points %s", w.Name)
	}
	best := newestToRead(fit)
	if far, ok, _ := a.Better(ctx, w, best, c.Point, ""); ok { // reading an older point loses nothing
		return far, nil
	}
	return best, nil
}

// Better looks with Find for an off-site point that is newer than the given point on a host, and reports whether it
// found one. It skips the search if no such point can exist. A failed search is an error only if the newest point is
// wanted, and the given one's host has missed points.
func (a *Archive) Better(ctx context.Context, w record.Workload, than api.Point, at time.Time, to string) (api.Point, bool, error) {
	if w.Protection == nil || w.Protection.Offsite == nil || !at.IsZero() && at.Sub(than.Time) < time.Second {
		return than, false, nil
	}
	target := w.Protection.Offsite.Target
	if at.IsZero() && isCurrent(w, than) && a.fleet.OffsiteReports(w.Name, target)[than.Host].Target != "" { // off-site points come from there
		return than, false, nil
	}
	needed, within := at.IsZero() && hasMissedPoints(w, than.Host) && !w.Output.Covers(than), optionalListWithin
	if needed {
		within = listWithin
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	far, err := a.Find(ctx, w, target, at, to)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		if errors.Is(err, errOtherKey) {
			return than, false, err
		}
		if needed {
			return than, false, errs.New(errs.Unavailable, "%s has missed restore points of %s, which may be off-site: %w", than.Host, w.Name, err).
				WithNext("repeat the command; or accept its older point with --point %s", than.Time.UTC().Format(time.RFC3339Nano))
		}
		a.node.Log.Warn("it is not known whether there is a better point off-site", "workload", w.Name, "error", err)
	}
	rehearsed := outlives(workerapi.OffsitePoint{Point: than.Point}, far.Branch) // the host's cluster went on beside the other
	return far, err == nil && !rehearsed && !far.Branch.Before(than.Branch) && far.Compare(than.Point) > 0, nil
}

// isCurrent reports whether a point is of the newest order, and on a host that has got all points of that.
func isCurrent(w record.Workload, p api.Point) bool {
	return p.Epoch == w.Epoch && (w.Points == nil || p.Order == w.Points.Order) && !hasMissedPoints(w, p.Host)
}

// hasMissedPoints reports whether other hosts may have got newer points of a workload than the named one.
func hasMissedPoints(w record.Workload, host string) bool {
	s := w.Points.On(host)
	return !s.Behind.IsZero() || !s.Until.IsZero()
}

// newestToRead returns the newest of some points that is not apart, or else the newest. To open a point that is apart, its
// host may have to overwrite the last one that the whole set has.
func newestToRead(all []api.Point) api.Point {
	if shared := slices.DeleteFunc(slices.Clone(all), func(p api.Point) bool { return p.Apart }); len(shared) > 0 {
		all = shared
	}
	return slices.MaxFunc(all, func(p, q api.Point) int { return p.Compare(q.Point) })
}
