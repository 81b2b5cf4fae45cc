package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protect"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/reason"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

// anyPoints says whether any host keeps restore points, or takes some.
func (p *presence) anyPoints() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.points)+len(p.taking) > 0
}

// takingPoints returns the workloads of which any host has said that it takes points, or pins their services.
func (p *presence) takingPoints() (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, some := range p.taking {
		names = append(names, some...)
	}
	return names
}

// newestPoint returns a workload's newest restore point that would survive the loss of its host, or nil if no host has
// reported one.
func (p *presence) newestPoint(w record.Workload) *api.NewestPoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out *api.NewestPoint
	for host, kept := range p.points[w.Name] {
		switch {
		case kept.Epoch < w.First, host == w.Owner && !w.Ended():
		case out == nil || kept.Compare(workerapi.KeptPoints{Epoch: out.Epoch, Newest: out.Time}) > 0:
			out = &api.NewestPoint{Time: kept.Newest, Epoch: kept.Epoch, Hosts: []string{host}}
		case kept.Newest.Equal(out.Time):
			out.Hosts = append(out.Hosts, host)
		}
	}
	if out != nil {
		slices.Sort(out.Hosts)
	}
	return out
}

// pointHosts returns the hosts that have said to keep restore points of a workload, by name.
func (p *presence) pointHosts(name string) (hosts []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for host := range p.points[name] {
		hosts = append(hosts, host)
	}
	slices.Sort(hosts)
	return hosts
}

// lastPointsOn returns a workload that is lost, or whose host is silent, and whose newest restore point no other host
// keeps; "" if there is none.
func (c *Coordinator) lastPointsOn(l *lead, host string) string {
	for _, kept := range l.presence.of(host).Facts.Points {
		w, err := c.workloadRecord(kept.Workload)
		if err != nil || w.Life != record.Lost && !l.presence.silent(w.Owner, time.Now()) {
			continue
		}
		if newest := l.presence.newestPoint(w); newest != nil && slices.Equal(newest.Hosts, []string{host}) {
			return w.Name
		}
	}
	return ""
}

// pointReasons says why a protected workload that lives has no restore point as new as it should be.
func (l *lead) pointReasons(
	w record.Workload, st workload.Status, newest *api.NewestPoint, now time.Time,
) []reason.Reason {
	why, apart := l.protections.reasons(w.Name), l.protections.whyApart(w.Name)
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
	for _, host := range l.protections.sentTo(w.Name) {
		if l.presence.silent(host, now) {
			late = late.WithCommand("%s stores them and is silent: drover explain host/%[1]s", host)
		}
	}
	late.Since = since.Add(w.Protection.Every)
	return append(apart, late)
}

// orRecover adds the command for a recovery to the reason of a workload that is or may be lost, if it has a restore
// point.
func (l *lead) orRecover(w record.Workload, why reason.Reason) reason.Reason {
	if l.presence.newestPoint(w) == nil || why.Code == reason.HostDoubled {
		return why
	}
	if why.Code == reason.HostSilent {
		return why.WithCommand("%s; if the machine is off for good: drover recover %s --off %s --reason TEXT",
			seeWorker, w.Name, w.Owner)
	}
	if w.Vouched() && l.presence.silent(w.Owner, time.Now()) {
		return why.WithCommand("see that %s is still off, and say so again: drover recover %s --off %[1]s --reason TEXT",
			w.Owner, w.Name)
	}
	return why.WithCommand("%s", recoverOrForget(w.Name))
}

// recoverOrForget returns the advice for a workload that has ended and has a restore point.
func recoverOrForget(name string) string {
	return fmt.Sprintf("drover recover %s brings it back from its newest restore point, without what it wrote since; drover rm %[1]s forgets it, and its points", name)
}

// Points asks the hosts for the restore points of a workload, or of all workloads if name is "".
func (c *Coordinator) Points(ctx context.Context, name string) (api.PointList, error) {
	l, err := c.leading()
	if err != nil {
		return api.PointList{}, err
	}
	all := sorted(c.node.View().Workloads)
	if name != "" {
		w, err := c.workloadRecord(name)
		if err != nil {
			return api.PointList{}, err
		}
		all = []record.Workload{w}
	}
	return c.pointsOf(ctx, l, all), ctx.Err()
}

// pointsOf asks for the restore points of workloads, each host for all of them.
func (c *Coordinator) pointsOf(ctx context.Context, l *lead, workloads []record.Workload) api.PointList {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	asked := map[string][]record.Workload{} // by host
	for _, w := range workloads {
		hosts := l.presence.pointHosts(w.Name)
		if len(hosts) == 0 { // the first point is whole before its host's next heartbeat says so
			hosts = l.protections.sentTo(w.Name)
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
			points, err := c.pointsOn(ctx, l, host, of)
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

// pointsOn returns what one host keeps of workloads. Points of earlier workloads of their names are none of them.
func (c *Coordinator) pointsOn(
	ctx context.Context, l *lead, host string, workloads []record.Workload,
) ([]api.Point, error) {
	worker, err := c.awake(l, host)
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
