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

// Unheard is a member of the cluster that has not answered which restore points it has.
type Unheard struct {
	Host string
	Said workerapi.KeptPoints // what it last reported of the workload to this leader, if anything
}

// NoNewer refuses to recover from p while a host that may have a newer point does not answer. Only a person may give
// that one up, by naming a point in o.
func NoNewer(w record.Workload, p api.Point, o api.RecoverOptions, unheard []Unheard) error {
	if !o.Point.IsZero() || w.Output.Covers(p) { // no client has seen what a newer point has beyond a covering one
		return nil
	}
	var hosts []string
	for _, u := range unheard {
		if mayBeNewer(w, u, p) {
			hosts = append(hosts, u.Host)
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	slices.Sort(hosts)
	accept := "drover recover " + w.Name + " --point " + p.Time.UTC().Format(time.RFC3339)
	if o.Off != "" || !w.Ended() || w.Vouched() {
		accept += " --off " + w.Owner + " --reason TEXT"
	}
	return errs.New(errs.Unavailable, "%s may have a newer restore point of %s than the one from %s on %s, and does not answer",
		strings.Join(hosts, " or "), w.Name, p.Time.UTC().Format(time.RFC3339), p.Host).
		WithNext("bring %s back; or accept the older point, without what came after it: %s", strings.Join(hosts, " and "), accept)
}

// mayBeNewer reports whether a host may have a newer point than p that nobody has given up.
func mayBeNewer(w record.Workload, u Unheard, p api.Point) bool {
	theirs, ours := w.Points.On(u.Host), w.Points.On(p.Host)
	if r := w.Recovery.Stands(); r != nil && r.Asked && max(theirs.Epoch, u.Said.Epoch) < r.Epoch && w.Output == nil {
		// A person has given up what came after the point that they chose, but not that point itself.
		if p.Compare(workerapi.Point{Epoch: r.PointEpoch, Number: r.PointNumber, Time: r.Point}) >= 0 {
			return false
		}
	}
	order := p.Order
	if order == 0 && ours.Epoch == p.Epoch { // a release before 0.3.0 has stored it
		order = ours.Order
	}
	said := workerapi.Point{Epoch: u.Said.Epoch, Number: u.Said.Number, Time: u.Said.Newest}
	switch {
	case u.Said.Workload != "" && u.Said.Damage == "" && !u.Said.Apart && said.Compare(p.Point) > 0:
		return true
	case w.Output != nil && w.Output.Since[u.Host] != 0:
		return true
	case theirs.Host == "":
		return false
	}
	return theirs.After(p.Epoch, order) || theirs.Epoch == p.Epoch && theirs.Order == order && !ours.Behind.IsZero()
}
