package protection

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/internal/base"
	"drover/coordinator/protect"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/reason"
	"drover/internal/workload"
)

// PointReasons says why a protected workload that lives has no restore point as new as it should be.
func (pr *Protector) PointReasons(
	w record.Workload, st workload.Status, newest *api.NewestPoint, now time.Time,
) []reason.Reason {
	why, apart := pr.protections.reasons(w.Name), pr.protections.whyApart(w.Name)
	since := w.Protection.Since
	if w.Since.After(since) { // its host has begun anew
		since = w.Since
	}
	text := w.Name + " has no restore point yet"
	if newest != nil {
		text = "the newest restore point of " + w.Name + " is from " + newest.Time.UTC().Format(time.RFC3339)
		if newest.Time.After(since) {
			since = newest.Time
		}
	}
	if st.State == workload.Silent || now.Sub(since) <= 2*w.Protection.Every+protect.PointSlack || len(why) > 0 {
		return append(why, apart...)
	}
	if st.Points != nil && st.Points.Late != "" {
		text += "; " + w.Owner + ": " + st.Points.Late
	}
	late := reason.New(reason.PointsLate, "%s", text).
		WithCommand("drover points %s shows who keeps them; if they take too long: drover protect %[1]s --every TIME", w.Name)
	for _, host := range pr.protections.sentTo(w.Name) {
		if pr.fleet.Silent(host, now) {
			late = late.WithCommand("%s stores them and is silent: drover explain host/%[1]s", host)
		}
	}
	late.Since = since.Add(w.Protection.Every)
	return append(apart, late)
}

// Points asks the hosts for the restore points of a workload, or of all workloads if name is "".
func (pr *Protector) Points(ctx context.Context, name string) (api.PointList, error) {
	all := base.Sorted(pr.node.View().Workloads)
	if name != "" {
		w, err := pr.node.Workload(name)
		if err != nil {
			return api.PointList{}, err
		}
		all = []record.Workload{w}
	}
	return pr.PointsOf(ctx, all), ctx.Err()
}

// PointsOf asks for the restore points of workloads, each host for all of them.
func (pr *Protector) PointsOf(ctx context.Context, workloads []record.Workload) api.PointList {
	ctx, cancel := context.WithTimeout(ctx, base.AskWithin)
	defer cancel()
	asked := map[string][]record.Workload{} // by host
	for _, w := range workloads {
		hosts := pr.fleet.PointHosts(w.Name)
		if len(hosts) == 0 { // the first point is whole before its host's next heartbeat says so
			hosts = pr.protections.sentTo(w.Name)
		}
		for _, host := range hosts {
			asked[host] = append(asked[host], w)
		}
	}
	out := api.PointList{Points: []api.Point{}}
	var mu sync.Mutex
	var hosts sync.WaitGroup
	for host, of := range asked {
		hosts.Go(func() {
			points, err := pr.PointsOn(ctx, host, of)
			mu.Lock()
			defer mu.Unlock()
			out.Points = append(out.Points, points...)
			if err != nil {
				out.Unheard = append(out.Unheard, host)
			}
		})
	}
	hosts.Wait()
	slices.Sort(out.Unheard)
	slices.SortFunc(out.Points, func(a, b api.Point) int {
		return cmp.Or(strings.Compare(a.Workload, b.Workload), b.Time.Compare(a.Time), strings.Compare(a.Host, b.Host))
	})
	return out
}

// PointsOn returns what one host keeps of workloads. Points of earlier workloads of their names are none of them.
func (pr *Protector) PointsOn(
	ctx context.Context, host string, workloads []record.Workload,
) ([]api.Point, error) {
	worker, err := pr.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	var out []api.Point
	for _, w := range workloads {
		points, err := worker.Points(ctx, w.Name)
		if err != nil {
			return out, errs.New(errs.KindOf(err), "ask host %s for the restore points of %s: %w", host, w.Name, err)
		}
		for _, p := range points {
			if p.Workload == w.Name && p.Epoch >= w.First {
				out = append(out, api.Point{Point: p, Host: host})
			}
		}
	}
	return out, nil
}
