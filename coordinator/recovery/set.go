package recovery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// A set is recovered on one host, or not at all, and a lone workload as a set of one. Every member is checked and has its
// point there before the record gives any of them away, and the host lets none run until it has rebuilt all.

// member is a workload that is recovered with its set.
type member struct {
	record.Workload
	point   api.Point
	vouched bool           // see mayRecover
	expiry  *record.Expiry // see casualty
	final   migration.FinalState
	// unrestorable is api.Recovery.Unrestorable.
	unrestorable string
}

// downWith returns the protected members of w's set that have gone down with it. It returns none if their host still runs
// a member, or is about to: the files there are newer than any point.
func (rc *Recovery) downWith(w record.Workload, point api.Point, o api.RecoverOptions) (down []record.Workload) {
	if o.Alone {
		return nil
	}
	var all []record.Workload
	rc.node.Read(func(s *record.State) { all = s.SetOf(w) })
	_, removed := rc.node.Host(w.Owner)
	hostDown := removed != nil || rc.fleet.Silent(w.Owner, time.Now())
	for _, other := range all {
		switch goesOn := !other.Ended() || other.End.Restarts(); {
		case other.Owner != w.Owner:
		case goesOn && !hostDown:
			return nil
		case other.Protection == nil, other.End.IsCarried():
		case goesOn || other.Life == record.Lost || other.Life == w.Life: // one that had ended before its host stays so
			down = append(down, other)
		case other.Project() != "" && other.ExitedAt.After(point.Time) && slices.Contains(point.With, other.Name):
			down = append(down, other) // no other point has its volumes, and compose would start it on empty ones
		}
	}
	return down
}

// recoverSet is the rest of recoverOnce. The caller has claimed and checked first, and others have gone down with it.
func (rc *Recovery) recoverSet(ctx context.Context, first member, others []record.Workload, o api.RecoverOptions) (out api.Recovered, err error) {
	o.To, first.final = cmp.Or(o.To, first.point.Host), o.Final
	all := []member{first}
	for _, w := range others {
		release, err := rc.lifecycle.Starting(w.Name)
		if err != nil {
			return out, err
		}
		defer release()
		m := member{Workload: w, final: o.Final, unrestorable: first.unrestorable}
		if m.point, m.vouched, err = rc.mayRecoverSoon(ctx, &m.Workload, o); err != nil {
			return out, errs.New(errs.KindOf(err), "%s is recovered with %s of its set: %w", first.Name, w.Name, err).
				WithNext("%s; or recover the others one by one, with --alone", cmp.Or(errs.NextOf(err), "drover show "+w.Name))
		}
		all = append(all, m)
	}
	back, err := rc.restoreSet(ctx, all, o)
	if holder := errs.About(err, errs.AddressTaken); first.vouched && holder != "" && holder != workload.ThisHost {
		addressed := all[max(0, slices.IndexFunc(all, func(m member) bool { return m.Spec.Address != "" }))]
		return out, notOff(addressed.Workload, o.Off, holder)
	}
	if err != nil {
		return out, err
	}
	out.Workload, out.Recovery = back[0], *all[0].Recovery
	out.Without = slices.DeleteFunc(slices.Clone(rc.notBackAt(all[0].point, first.Recovery.Stands())), func(name string) bool {
		return slices.ContainsFunc(all, func(m member) bool { return m.Name == name })
	})
	out.Workload.Status.Notes = nil
	if first.unrestorable != "" {
		out.Workload.Status.Notes = []string{"it was started afresh on the point's files, because its processes could not be restored: " + first.unrestorable}
	}
	for i, w := range back {
		prefix := ""
		if len(all) > 1 {
			prefix = w.Name + ": "
		}
		for _, note := range append(w.Status.Notes, earlierNote(w.Name, *all[i].Recovery)) {
			if note != "" {
				out.Workload.Status.Notes = append(out.Workload.Status.Notes, prefix+note)
			}
		}
		if i > 0 {
			out.With = append(out.With, w.Name)
		}
		if all[i].Recovery.FilesOnly {
			err = cmp.Or(err, failedStart(w))
		}
	}
	return out, err
}

// restoreSet gives the members to the host o.To, and has them restored there. It updates their records in all. The caller
// has claimed them.
func (rc *Recovery) restoreSet(ctx context.Context, all []member, o api.RecoverOptions) ([]api.Workload, error) {
	for i, m := range all {
		free, err := rc.lifecycle.ClaimAddress(m.Spec)
		if err != nil {
			return nil, err
		}
		defer free()
		if all[i].point, err = rc.fetch(ctx, m.Workload, m.point, o.To); err != nil {
			return nil, err
		}
		all[i].point.Earlier = m.point.Earlier
	}
	for _, m := range all {
		if m.expiry == nil {
			if err := rc.lifecycle.Relinquish(ctx, m.Workload, o.To, m.vouched); err != nil {
				return nil, err
			}
		}
	}
	req, failed := rc.giveSet(ctx, all, o)
	var states []workload.Status
	if failed == nil {
		states, failed = rc.orderSet(ctx, o.To, req)
	}
	back, first := make([]api.Workload, len(all)), error(nil)
	for i := range req.Members { // after a failure, this returns each to its former owner
		var err error
		back[i], err = rc.lifecycle.Order(ctx, all[i].Workload, "recover", func(workerapi.Calls) (workload.Status, error) {
			if failed != nil {
				return workload.Status{}, failed
			}
			return states[i], nil
		})
		first = cmp.Or(first, err)
	}
	if len(req.Members) < len(all) {
		return nil, failed
	}
	return back, first
}

// giveSet records the recovery of each member, and returns the order for their new host. After an error, the order lists
// those that were recorded.
func (rc *Recovery) giveSet(ctx context.Context, all []member, o api.RecoverOptions) (req workerapi.SetRestore, _ error) {
	for i, m := range all {
		p := m.point
		change := record.WorkloadRecover{
			Name: m.Name, Epoch: m.Epoch, To: o.To, Point: p.Time, PointEpoch: p.Epoch, PointNumber: p.Number, Earlier: p.Earlier,
			Asked: !o.Point.IsZero(), FilesOnly: o.FilesOnly && m.final != migration.Stopped, Expiry: m.expiry,
		}
		if change.FilesOnly {
			change.Unrestorable = m.unrestorable
		}
		change.FilesOnly = change.FilesOnly || startsAfresh(p, m.final)
		if m.vouched {
			change.Off, change.Reason = o.Off, o.Reason
		}
		if change.Resumed = m.Output.Covers(p) && !change.FilesOnly; change.Resumed {
			p.Dir = p.Resume
		}
		w, err := rc.lifecycle.Give(ctx, m.Name, change)
		if err != nil {
			return req, err
		}
		rc.node.Log.Warn("a workload is recovered", "workload", m.Name, "from", m.Owner, "to", o.To, "point", p.Time, "by", node.By(ctx),
			"declared_off", m.vouched, "reason", change.Reason, "lease_expired", m.expiry != nil)
		all[i].Workload, all[i].point = w, p
		req.Members = append(req.Members, workerapi.MemberRestore{
			Name: w.Name, Dir: p.Dir, Final: m.final, Epoch: w.Epoch, Key: w.PointsKey, FilesOnly: change.FilesOnly,
		})
	}
	return req, nil
}

// orderSet has a host restore a set, and returns the state of each member.
func (rc *Recovery) orderSet(ctx context.Context, host string, req workerapi.SetRestore) ([]workload.Status, error) {
	h, err := rc.node.Host(host)
	if err != nil {
		return nil, err
	}
	if len(req.Members) == 1 { // it need not wait for anybody
		st, err := restoreAlone(ctx, rc.fleet.Worker(h), req.Members[0])
		return []workload.Status{st}, err
	}
	states, err := rc.fleet.Worker(h).RestoreSet(ctx, req)
	if err == nil && len(states) != len(req.Members) {
		err = errs.New(errs.Failed, "host %s has answered for %d of %d members", host, len(states), len(req.Members))
	}
	return states, err
}

func restoreAlone(ctx context.Context, host workerapi.Calls, m workerapi.MemberRestore) (workload.Status, error) {
	if m.FilesOnly {
		return host.StartOnFiles(ctx, m.Name, workerapi.FilesRequest{Dir: m.Dir, Epoch: m.Epoch, Key: m.Key})
	}
	return host.Restore(ctx, m.Name, m.Dir, m.Final, m.Epoch, m.Key)
}
