package protection

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// PointReasons returns the problems of a live workload's protection, such as an overdue restore point.
func (pr *Protector) PointReasons(
	w record.Workload, st workload.Status, newest *api.NewestPoint, now time.Time,
) []reason.Reason {
	why, apart := pr.protections.reasons(w.Name), append(pr.protections.whyApart(w.Name), pr.outputBlocked(w, st, now)...)
	since := w.Protection.Since
	if w.Since.After(since) { // the owner, epoch or life has changed since the protection was set
		since = w.Since
	}
	text := w.Name + " has no restore point yet"
	if newest != nil {
		text = "the newest restore point of " + w.Name + " is from " + newest.Time.UTC().Format(time.RFC3339)
		if newest.Time.After(since) {
			since = newest.Time
		}
	}
	if st.State == workload.Silent || now.Sub(since) <= 2*w.Protection.Every+pointSlack || len(why) > 0 && !pr.stillSends(w, now) {
		return append(why, apart...)
	}
	late := reason.New(reason.PointsLate, "%s", text).
		WithCommand("drover list points %s shows who keeps them; if they take too long: drover protect %[1]s --every TIME", w.Name)
	if st.Points != nil && st.Points.Late != "" {
		late.Text += "; " + w.Owner + ": " + st.Points.Late
		late = late.WithCommand("fix that, and the next try takes a point; drover list points %s shows who keeps them", w.Name)
	}
	for _, host := range pr.protections.sentTo(w.Name) {
		if pr.fleet.Silent(host, now) {
			late = late.WithCommand("%s stores them and is silent: drover explain host/%[1]s", host)
		}
	}
	late.Since = since.Add(w.Protection.Every)
	return slices.Concat(why, apart, []reason.Reason{late})
}

// stillSends reports whether a workload's points go to a host that answers, even an unsuitable one.
func (pr *Protector) stillSends(w record.Workload, now time.Time) bool {
	return slices.ContainsFunc(pr.protections.sentTo(w.Name), func(host string) bool { return !pr.fleet.Silent(host, now) })
}

// outputBlocked returns a reason if a workload's packets wait for restore points that do not come.
func (pr *Protector) outputBlocked(w record.Workload, st workload.Status, now time.Time) []reason.Reason {
	if !st.OutputHeld || st.State != workload.Running || w.Migration != "" || w.Output == nil {
		return nil
	}
	cause := ""
	if st.Points != nil {
		cause = st.Points.Late
	}
	for _, host := range slices.Sorted(maps.Keys(w.Output.Since)) {
		if pr.fleet.Silent(host, now) {
			cause = "host " + host + " stores them and is silent"
		}
	}
	if cause == "" {
		return nil
	}
	alone := ""
	if w.SetName() != "" { // or members without held output would join its protection, which needs a point host
		alone = " --alone"
	}
	return []reason.Reason{
		reason.New(reason.OutputBlocked, "%s answers nobody: its output waits for restore points, and %s", w.Name, cause).
			WithCommand("fix that, or let another host join; to let it answer without them: drover protect %s%s --hold-output=false", w.Name, alone),
	}
}

// Points asks the hosts for the restore points of a workload, or of all workloads if name is "".
func (pr *Protector) Points(ctx context.Context, name string) (api.PointList, error) {
	all := node.Sorted(pr.node.View().Workloads)
	if name != "" {
		w, err := pr.node.Workload(name)
		if err != nil {
			return api.PointList{}, err
		}
		all = []record.Workload{w}
	}
	return pr.PointsOf(ctx, all), ctx.Err()
}

// PointsOf lists the restore points of the given workloads, querying their point hosts in parallel.
func (pr *Protector) PointsOf(ctx context.Context, workloads []record.Workload) api.PointList {
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	asked := map[string][]record.Workload{} // by host
	for _, w := range workloads {
		for _, host := range pr.Hosts(w) {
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

// Hosts returns the members of the cluster that may have restore points of a workload, by name.
func (pr *Protector) Hosts(w record.Workload) []string {
	hosts := slices.DeleteFunc(pr.fleet.PointHosts(w.Name), func(host string) bool { return !w.Explains(host, pr.fleet.Kept(host, w.Name)) })
	if len(hosts) == 0 { // the first point may be complete before a heartbeat reports it
		hosts = pr.protections.sentTo(w.Name)
	}
	for _, on := range w.Points.All() {
		hosts = append(hosts, on.Host)
	}
	if w.Output != nil {
		hosts = slices.AppendSeq(hosts, maps.Keys(w.Output.Since))
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool { _, err := pr.node.Host(host); return err != nil })
}

// NoNewer is NoNewer for the hosts that have not answered.
func (pr *Protector) NoNewer(w record.Workload, p api.Point, o api.RecoverOptions, hosts []string) error {
	var unheard []Unheard
	for _, host := range hosts {
		unheard = append(unheard, Unheard{Host: host, Said: pr.fleet.Kept(host, w.Name)})
	}
	return NoNewer(w, p, o, unheard)
}

// PointsOn returns the restore points that one host stores of the given workloads. It leaves out the points of earlier
// workloads that had the same names.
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
