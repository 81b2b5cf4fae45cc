package recovery

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// drillMember is a workload of a drill.
type drillMember struct {
	record.Workload
	index   int // of its result
	probing api.Probing
}

// errApart means that members have to be drilled one by one: their points are on different hosts.
var errApart = errors.New("the members of the set cannot be drilled together")

// errChoiceOutdated means that the chosen host no longer has a point to use.
var errChoiceOutdated = errors.New("its restore points have changed")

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

// bySet groups the workloads that are drilled together, and leaves out those that are skipped. A lone one is a set of one.
func (d *drill) bySet(ctx context.Context, all []drillMember) (sets [][]drillMember) {
	named := map[[2]string][]drillMember{} // by name and host
	for _, m := range all {
		switch {
		case d.result(m.index).State.Ended():
		case m.SetName() == "" || d.hasFilesOnly(ctx, m.Workload):
			sets = append(sets, []drillMember{m})
		default:
			key := [2]string{m.SetName(), m.Owner}
			named[key] = append(named[key], m)
		}
	}
	return slices.AppendSeq(sets, maps.Values(named))
}

// set drills the members of a set, and stores their reports in their results. It chooses the first one's point as a
// recovery would, waits for capacity on its host, and has all restored there. If that host has no point to use by then, it
// chooses again.
func (d *drill) set(ctx context.Context, set []drillMember) error {
	for tries := 1; ; tries++ {
		point, err := d.awaitPoint(ctx, set[0])
		if err != nil {
			return err
		}
		err = d.at(ctx, set, point)
		if !errors.Is(err, errChoiceOutdated) || tries == pointTries {
			return err
		}
	}
}

// at drills a set on the host of its first member's point.
func (d *drill) at(ctx context.Context, set []drillMember, first api.Point) error {
	need := d.recovery.PointNeed(set[0].Workload, first)
	for _, m := range set[1:] {
		point, err := d.choose(ctx, m.Workload, first.Host)
		if err != nil {
			return errApart
		}
		need += d.recovery.PointNeed(m.Workload, point)
	}
	for _, m := range set {
		d.store(m, first.Host, workerapi.DrillReport{})
	}
	leave, err := d.awaitCapacity(ctx, set[0].index, need)
	if err != nil {
		return err
	}
	defer leave()
	for _, m := range set {
		r := d.result(m.index)
		r.State, r.Waits = api.DrillRunning, ""
		d.say(m.index, r)
	}
	reports, err := d.restore(ctx, set, first.Host)
	if err != nil {
		return err
	}
	err = d.rehearseSet(ctx, set, first.Host, reports)
	for i, m := range set {
		d.store(m, first.Host, reports[i])
	}
	return err
}

// store puts a member's host and report into its result, without telling the caller.
func (d *drill) store(m drillMember, host string, report workerapi.DrillReport) {
	report.Workload, report.Host = m.Name, host
	d.mu.Lock()
	defer d.mu.Unlock()
	d.now.Results[m.index].DrillReport = report
}

// restore tells a host to drill a set, and returns a report for each member. If a newer point replaces a chosen one before
// the host has begun, restore tries again with the newer point.
func (d *drill) restore(ctx context.Context, set []drillMember, host string) ([]workerapi.DrillReport, error) {
	limit := restoreIn
	for _, m := range set {
		limit += m.probing.Within
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for tries := 1; ; tries++ {
		worker, err := d.fleet.Awake(host)
		if err != nil {
			return nil, err
		}
		members, err := d.requestsFor(ctx, set, host)
		if err != nil {
			return nil, err
		}
		reports, err := d.drillOn(ctx, worker, members)
		if err == nil && len(reports) != len(set) {
			return nil, errs.New(errs.Failed, "host %s has answered for %d of %d members", host, len(reports), len(set))
		}
		if err == nil || errs.KindOf(err) != errs.Conflict || tries == pointTries {
			return reports, err
		}
		if !wait.Sleep(ctx, capacityPoll) {
			return nil, ctx.Err()
		}
	}
}

// requestsFor chooses the members' points on a host, and returns the requests for their drill.
func (d *drill) requestsFor(ctx context.Context, set []drillMember, host string) (all []workerapi.MemberDrill, _ error) {
	for _, m := range set {
		point, err := d.choose(ctx, m.Workload, host)
		if err != nil {
			return nil, errs.New(errs.KindOf(err), "%w: %w", errChoiceOutdated, err).WithNext("try again")
		}
		now, err := d.node.Workload(m.Name) // its points may have got their key since the drill began
		if err != nil {
			return nil, err
		}
		req := workerapi.DrillRequest{Dir: point.Dir, Probes: m.probing.Probes, Within: m.probing.Within, Key: now.PointsKey}
		req.ThenRehearsed = d.whyUnrehearsed(m.Workload) == ""
		all = append(all, workerapi.MemberDrill{Name: m.Name, DrillRequest: req})
	}
	return all, nil
}

// drillOn makes the call that drills members. A lone copy that needs nothing of others needs no joint restore.
func (ds *Drills) drillOn(ctx context.Context, worker workerapi.Calls, members []workerapi.MemberDrill) ([]workerapi.DrillReport, error) {
	held := ds.heldForAbsent(members)
	if len(members) == 1 && len(held) == 0 {
		report, err := worker.Drill(ctx, members[0].Name, members[0].DrillRequest)
		return []workerapi.DrillReport{report}, err
	}
	for i := range members {
		members[i].Held = held
	}
	return worker.DrillSet(ctx, workerapi.SetDrill{Members: members})
}

// heldForAbsent returns DrillRequest.Held for the drill of some members of a set. A recovery brings those addresses along.
func (ds *Drills) heldForAbsent(members []workerapi.MemberDrill) (held []netip.Addr) {
	w, err := ds.node.Workload(members[0].Name)
	if err != nil || ds.node.Level() <= protocol.Previous {
		return nil
	}
	for _, other := range ds.withSets([]record.Workload{w}) {
		isDrilled := slices.ContainsFunc(members, func(m workerapi.MemberDrill) bool { return m.Name == other.Name })
		if prefix, err := netip.ParsePrefix(other.Spec.Address); err == nil && !isDrilled && !other.Spec.HasOwnNetwork() {
			held = append(held, prefix.Addr())
		}
	}
	return held
}
