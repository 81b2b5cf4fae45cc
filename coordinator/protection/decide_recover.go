package protection

import (
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Proof says what is known of the tree of a workload that is to be recovered.
type Proof int

const (
	Ended   Proof = iota // it has ended and stays so: its host has said so, or was removed
	Vouched              // a person declares its host off, and nothing else is known
	Lives                // its host reports, and has not reported an exit
)

// ProofOf returns what is known about a workload's tree, or an error if nothing is. silent means that the owner does
// not report. off names the host that the caller declares off.
func ProofOf(w record.Workload, silent bool, off string) (Proof, error) {
	switch {
	case w.Migration != "":
		return Lives, errs.New(errs.Conflict, "cannot recover %s while migration %s moves it", w.Name, w.Migration).
			WithNext("drover abort %s; if one of its hosts is off for good: drover resolve %[1]s", w.Migration)
	case off != "" && off != w.Owner:
		return Lives, errs.New(errs.Invalid, "%s is said to be off, and %s belongs to %s", off, w.Name, w.Owner).
			WithNext("drover show %s", w.Name)
	case w.Ended() && (!silent || !w.Vouched() && !w.MayRestart()):
		return Ended, nil
	case silent && off == "":
		return Lives, errs.New(errs.Refused,
			"%s may still run on %s, which is not heard of: silence does not prove a host dead", w.Name, w.Owner).
			WithNext("switch %s off, or cut it off for good, and say so: drover recover %s --off %s --reason TEXT",
				w.Owner, w.Name, w.Owner)
	case silent:
		return Vouched, nil
	}
	return Lives, nil
}

// pointSlack is how late a restore point may be. Hosts report once a second, and taking a point takes time.
const pointSlack = 10 * time.Second

// SendsPoints returns an error if a silent owner has recently sent a restore point. It is then not off, only cut off
// from the coordinators. newest is the newest reported point, or nil.
func SendsPoints(w record.Workload, newest *api.NewestPoint, silent time.Duration, now time.Time) error {
	if w.Protection == nil || newest == nil || newest.Epoch != w.Epoch {
		return nil
	}
	again := min(w.Protection.Every, time.Minute) + pointSlack - now.Sub(newest.Time)
	if again <= 0 || newest.Time.Sub(now.Add(-silent)) < pointSlack {
		return nil
	}
	return errs.New(errs.Refused, "host %s has sent a restore point to %s since it fell silent: it is not off", w.Owner,
		newest.Hosts[0]).
		WithNext("switch it off, and try again in %s", again.Round(time.Second))
}

// ChoosePoint returns the restore point that o selects, on the best host. points lists all of the workload's points and
// must not be empty. freeMemory returns a host's free memory for an incoming tree.
func ChoosePoint(
	w record.Workload, points []api.Point, o api.RecoverOptions, freeMemory func(host string) int64,
) (api.Point, error) {
	fit := slices.Clone(points)
	slices.SortStableFunc(fit, func(a, b api.Point) int { return b.Compare(a.Point) })
	fit = slices.DeleteFunc(fit, func(p api.Point) bool { return o.To != "" && p.Host != o.To })
	if len(fit) == 0 {
		var hosts []string
		for _, p := range points {
			hosts = append(hosts, p.Host)
		}
		slices.Sort(hosts)
		return api.Point{}, errs.New(errs.Refused, "host %s keeps no restore point of %s", o.To, w.Name).
			WithNext("choose one that does: %s", strings.Join(slices.Compact(hosts), ", "))
	}
	oldest := fit[len(fit)-1]
	if o.Point.IsZero() {
		still := slices.DeleteFunc(slices.Clone(fit), func(p api.Point) bool { return abandoned(w, p) })
		if len(still) > 0 {
			fit = still
		}
	} else {
		fit = until(fit, o.Point)
	}
	if len(fit) == 0 {
		return api.Point{}, errs.New(errs.NotFound, "%s has no restore point that is as old: the oldest is from %s",
			w.Name, oldest.Time.UTC().Format(time.RFC3339)).
			WithNext("drover list points %s", w.Name)
	}
	if slices.ContainsFunc(fit, w.Output.Covers) { // no client has seen what a newer point has beyond these
		fit = slices.DeleteFunc(fit, func(p api.Point) bool { return !w.Output.Covers(p) })
	}
	fit, err := intact(w, fit, o)
	if err != nil {
		return api.Point{}, err
	}
	best := fit[0]
	for _, p := range fit {
		if p.Compare(best.Point) == 0 && freeMemory(p.Host) > freeMemory(best.Host) {
			best = p
		}
	}
	if o.Point.IsZero() {
		best.Earlier = earlier(w, best, points)
	}
	return best, nil
}

// abandoned reports whether a point holds changes that a user gave up on purpose in the workload's last recovery. If
// the user did not ask for an older point, a newer one merely arrived late and is preferable.
func abandoned(w record.Workload, p api.Point) bool {
	r := w.Recovery.Stands()
	if r == nil || !r.Asked || p.Epoch >= r.Epoch {
		return false
	}
	return p.Compare(workerapi.Point{Epoch: r.PointEpoch, Number: r.PointNumber, Time: r.Point}) > 0
}

// until returns the points that are not after at. If at names one, to the second, later ones are left out too, whatever a
// clock that was set back has made of their times.
func until(points []api.Point, at time.Time) []api.Point {
	points = slices.DeleteFunc(points, func(p api.Point) bool { return p.Time.After(at) })
	if len(points) == 0 {
		return nil
	}
	named := slices.MaxFunc(points, func(a, b api.Point) int { return a.Time.Compare(b.Time) })
	return slices.DeleteFunc(points, func(p api.Point) bool { return at.Sub(named.Time) < time.Second && p.Compare(named.Point) > 0 })
}
