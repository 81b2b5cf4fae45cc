package recovery

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// A cluster that takes over a workload writes its own series of points, a "branch", to the same off-site target. If the
// takeover is only a rehearsal, the original cluster keeps writing too. Epochs then no longer say which point is the
// newest.

// notLater returns the points without those of clusters that have taken w over from this one.
func notLater(all []workerapi.OffsitePoint, w record.Workload) []workerapi.OffsitePoint {
	return slices.DeleteFunc(slices.Clone(all), func(p workerapi.OffsitePoint) bool { return known(w) && p.Branch.After(w.Branch) })
}

var errOtherKey = errors.New("a key that this cluster lacks")

func known(w record.Workload) bool { return w.Epoch != 0 }

// oneBranch narrows the points that w's keys decrypt to a single branch, and keeps the unreadable ones too. To choose
// the branch, it ignores points after a non-zero at. It prefers w's own branch, and otherwise takes the branch of the
// latest point. In the second case it fails if two branches were written concurrently, unless at identifies a point to
// the second or precedes the fork. It also fails then if the newest point is wanted and has another key.
func oneBranch(all []workerapi.OffsitePoint, w record.Workload, at time.Time) ([]workerapi.OffsitePoint, error) {
	all = notLater(all, w)
	mine := opened(slices.Clone(all), w.PointsKey)
	fit := slices.DeleteFunc(slices.Clone(mine), func(p workerapi.OffsitePoint) bool { return p.Time.IsZero() || !at.IsZero() && p.Time.After(at) })
	branch := w.Branch
	if own := known(w) && !lastOf(fit, branch).IsZero(); !own && len(fit) > 0 {
		latest := slices.MaxFunc(fit, func(p, q workerapi.OffsitePoint) int { return p.Time.Compare(q.Time) })
		branch = latest.Branch
		named := !at.IsZero() && at.Sub(latest.Time) < time.Second
		for _, p := range all {
			if !named && (outlives(p, branch) || outlives(latest, p.Branch)) {
				return nil, forked(w.Name, all, at, branch, p.Branch)
			}
		}
		if at.IsZero() && lastOf(all, branch).After(latest.Time) { // the keys were changed after the backup that has w's
			return nil, errs.New(errs.Refused, "the newest off-site points of %s have %w", w.Name, errOtherKey).
				WithNext("add --from TARGET --recovery-key FILE; or accept an older point with --point %s", latest.Time.UTC().Format(time.RFC3339Nano))
		}
	}
	return slices.DeleteFunc(mine, func(p workerapi.OffsitePoint) bool { return !p.Time.IsZero() && !p.Branch.Equal(branch) }), nil
}

// outlives reports whether a point was taken after a later branch had begun.
func outlives(p workerapi.OffsitePoint, branch time.Time) bool {
	return p.Branch.Before(branch) && p.Time.After(branch)
}

// lastOf returns the latest instant of a branch's points, zero if it has none.
func lastOf(all []workerapi.OffsitePoint, branch time.Time) (last time.Time) {
	for _, p := range all {
		if p.Branch.Equal(branch) && p.Time.After(last) {
			last = p.Time
		}
	}
	return last
}

// forked returns the refusal to choose between two branches. It names the last point of each that is not after at.
func forked(name string, all []workerapi.OffsitePoint, at, first, second time.Time) error {
	if first.After(second) {
		first, second = second, first
	}
	fit := slices.DeleteFunc(slices.Clone(all), func(p workerapi.OffsitePoint) bool { return !at.IsZero() && p.Time.After(at) })
	text := func(branch time.Time) string {
		return cmp.Or(lastOf(fit, branch), lastOf(all, branch)).UTC().Format(time.RFC3339Nano)
	}
	return errs.New(errs.Conflict, "two clusters have copied points of %s off-site: one took it over at %s, and the first went on until %s",
		name, second.UTC().Format(time.RFC3339), lastOf(all, first).UTC().Format(time.RFC3339)).
		WithNext("add --point %s for the first one's newest point, or --point %s for the other's", text(first), text(second))
}
