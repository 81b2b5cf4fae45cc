package drills

import (
	"context"
	"errors"
	"slices"
	"sync"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// member is a workload of a drill.
type member struct {
	record.Workload
	index   int // of its result
	probing api.Probing
}

// errApart means that members have to be drilled one by one: their points are on different hosts.
var errApart = errors.New("the members of the set cannot be drilled together")

// withSets returns the workloads, followed by the members of their sets that would be recovered with them.
func (ds *Drills) withSets(named []record.Workload) []record.Workload {
	all := slices.Clone(named)
	ds.node.Read(func(s *record.State) {
		for _, w := range named {
			for _, other := range s.SetOf(w) {
				listed := slices.ContainsFunc(all, func(o record.Workload) bool { return o.Name == other.Name })
				if !listed && other.Protection != nil && other.Owner == w.Owner && (w.Ended() || !other.Ended()) {
					all = append(all, other)
				}
			}
		}
	})
	return all
}

// bySet returns, for each workload that is drilled with others of its set, a function that drills them all, once.
func (d *drill) bySet(ctx context.Context, all []member) map[string]func() error {
	sets := map[[2]string][]member{} // by name and host
	for _, m := range all {
		if key := [2]string{m.SetName(), m.Owner}; key[0] != "" && noDrill(m.Workload) == "" && !d.hasFilesOnly(ctx, m.Workload) {
			sets[key] = append(sets[key], m)
		}
	}
	drills := map[string]func() error{}
	for _, set := range sets {
		once := sync.OnceValue(func() error { return d.set(ctx, set) })
		for i := 0; i < len(set) && len(set) > 1; i++ {
			drills[set[i].Name] = once
		}
	}
	return drills
}

// set drills the members of a set on one host, and stores their reports in their results.
func (d *drill) set(ctx context.Context, set []member) error {
	first := set[0]
	r := d.result(first.index)
	point, err := d.awaitPoint(ctx, first.index, first.Workload, r)
	if err != nil {
		return err
	}
	r.Host = point.Host
	_, need, err := d.requestFor(ctx, set, r.Host)
	if err != nil {
		return errApart
	}
	leave, err := d.awaitCapacity(ctx, first.index, need, r)
	if err != nil {
		return err
	}
	defer leave()
	for _, m := range set {
		now := d.result(m.index)
		now.Host, now.State, now.Waits = r.Host, api.DrillRunning, ""
		d.say(m.index, now)
	}
	for tries := 1; ; tries++ { // newer points may replace the chosen ones
		switch reports, err := d.restoreSet(ctx, set, r.Host); {
		case err == nil:
			d.store(set, reports)
			return nil
		case errs.KindOf(err) != errs.Conflict || tries == pointTries || !wait.Sleep(ctx, capacityPoll):
			return err
		}
	}
}

// store puts the members' reports into their results.
func (d *drill) store(set []member, reports []workerapi.DrillReport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, m := range set {
		r := &d.now.Results[m.index]
		reports[i].Workload, reports[i].Host = r.Workload, r.Host
		r.DrillReport = reports[i]
	}
}

// requestFor chooses the members' points on a host. It returns the request for their drill, and the memory that it needs.
func (d *drill) requestFor(ctx context.Context, set []member, host string) (req workerapi.SetDrill, need int64, _ error) {
	for _, m := range set {
		point, err := d.choose(ctx, m.Workload, host)
		if err != nil {
			return req, 0, err
		}
		now, err := d.node.Workload(m.Name) // its points may have got their key since the drill began
		if err != nil {
			return req, 0, err
		}
		need += d.recovery.PointNeed(m.Workload, point)
		req.Members = append(req.Members, workerapi.MemberDrill{
			Name: m.Name, DrillRequest: workerapi.DrillRequest{Dir: point.Dir, Probes: m.probing.Probes, Within: m.probing.Within, Key: now.PointsKey},
		})
	}
	return req, need, nil
}

// restoreSet tells a host to drill a set, and returns a report for each member.
func (d *drill) restoreSet(ctx context.Context, set []member, host string) ([]workerapi.DrillReport, error) {
	ctx, cancel := context.WithTimeout(ctx, restoreIn+api.MaxWithin)
	defer cancel()
	worker, err := d.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	req, _, err := d.requestFor(ctx, set, host)
	if err != nil {
		return nil, err
	}
	reports, err := worker.DrillSet(ctx, req)
	if err == nil && len(reports) != len(set) {
		err = errs.New(errs.Failed, "host %s has answered for %d of %d members", host, len(reports), len(set))
	}
	return reports, err
}
