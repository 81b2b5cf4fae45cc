package services

import (
	"context"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// pointHosts returns the members that have restore points of a workload, or are silent and may have some.
func (l *Services) pointHosts(w record.Workload) []string {
	hosts := slices.DeleteFunc(l.fleet.PointHosts(w.Name), func(host string) bool { return !w.Explains(host, l.fleet.Kept(host, w.Name)) })
	for _, on := range w.Points.All() {
		_, gone := l.node.Host(on.Host)
		if gone == nil && (l.fleet.Report(on.Host).At.IsZero() || l.fleet.Silent(on.Host, time.Now())) {
			hosts = append(hosts, on.Host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// keepsLastPoints refuses to remove a workload whose restore points may be all that is left of it. The argument there
// is true if the owner still has the workload.
func (l *Services) keepsLastPoints(w record.Workload, there bool) error {
	hosts := l.pointHosts(w)
	if len(hosts) == 0 || there && !w.FilesUnsure && w.Life != record.Lost && w.Life != record.Starting {
		return nil
	}
	return errs.New(errs.Conflict, "the restore points of %s on %s may be its only copy, and would be deleted", w.Name, strings.Join(hosts, ", ")).
		WithNext("drover recover %s brings it back; if it is not wanted, add --force", w.Name)
}

// removePoints orders o.Host to drop the restore points that it stores under w's name but that belong to no recorded
// workload. found is false if the host has no such points.
func (l *Services) removePoints(ctx context.Context, w record.Workload, o api.RemoveOptions) (gone api.Removal, found bool, err error) {
	kept := l.fleet.Kept(o.Host, w.Name)
	if kept.Workload == "" || w.Owner != "" && w.Explains(o.Host, kept) {
		return gone, false, nil
	}
	if !o.Force {
		return gone, true, errs.New(errs.Conflict, "the %d restore points of %s on %s, the newest from %s, may be its only copy", kept.Count, w.Name,
			o.Host, kept.Newest.UTC().Format(time.RFC3339)).
			WithNext("drover help take-over says how to use them; if they are not wanted, repeat the command with --force")
	}
	l.node.Log.Warn("restore points that the record does not explain are ordered dropped", "workload", w.Name, "host", o.Host, "by", node.By(ctx))
	gone.Points = []string{o.Host}
	return gone, true, l.node.Record(ctx, record.PointsDiscard{Discard: record.Discard{Name: w.Name, Host: o.Host, Epoch: kept.Epoch}})
}

// lastPointsOn returns the workloads that are lost, or whose hosts are silent, and whose newest restore point may be on
// one host alone.
func (l *Services) lastPointsOn(host string) (names []string) {
	var all []record.Workload
	l.node.Read(func(s *record.State) {
		of := slices.Collect(s.Stored())
		for _, kept := range l.fleet.Report(host).Facts.Points {
			of = append(of, kept.Workload)
		}
		slices.Sort(of)
		for _, name := range slices.Compact(of) {
			if w, ok := s.Workloads[name]; ok {
				all = append(all, w)
			}
		}
	})
	for _, w := range all {
		if w.Life != record.Lost && !l.fleet.Silent(w.Owner, time.Now()) || !slices.Contains(l.pointHosts(w), host) {
			continue
		}
		switch newest := l.fleet.NewestPoint(w); {
		case newest == nil, slices.Equal(newest.Hosts, []string{host}):
			names = append(names, w.Name)
		case l.fleet.Kept(host, w.Name).Workload == "" && w.Points.On(host).After(newest.Epoch, l.fleet.Kept(newest.Hosts[0], w.Name).Order):
			names = append(names, w.Name)
		}
	}
	return names
}
