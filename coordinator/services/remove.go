package services

import (
	"context"
	"maps"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Remove deletes a workload from the hosts and then from the record. Given a host, it deletes only the remains there,
// and never the workload.
func (l *Services) Remove(ctx context.Context, name string, o api.RemoveOptions) (api.Removal, error) {
	var stays api.Removal
	if err := l.node.Fresh(ctx); err != nil { // a deposed leader could mistake the live tree for a leftover copy
		return stays, err
	}
	if o.Host != "" {
		return l.removeNamed(ctx, name, o)
	}
	w, err := l.node.Workload(name)
	if err != nil {
		return stays, err
	}
	if _, err := l.node.Host(w.Owner); err != nil && w.Migration == "" {
		return l.removeLost(ctx, w, o)
	}
	if w.Life != record.Starting { // or the owner could be rearmed while a recovery gives the workload to another host
		release, err := l.Starting(name)
		if err != nil {
			return stays, err
		}
		defer release()
	}
	w, host, err := l.owner(name, "remove")
	if err != nil {
		return stays, err
	}
	if w.Life == record.Starting {
		switch returned, err := l.cancelStart(ctx, w, host, o.Force); {
		case err != nil:
			return stays, err
		case returned:
			return l.Remove(ctx, name, o)
		}
	}
	owners, err := l.fleet.StatusOn(ctx, w.Owner, name)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return stays, err
	}
	if err := l.keepsLastPoints(w, err == nil); err != nil && !o.Force {
		return stays, err
	}
	if stays, err = l.removeCopies(ctx, w, owners, o.Force); err != nil {
		return stays, err
	}
	if w.Lease != nil && o.Force && owners.State == workload.Running {
		// The record must know of the end before the owner is rearmed, or a lost reply would lead to a failover.
		if _, err := l.Stop(ctx, name, int(syscall.SIGKILL), time.Millisecond); errs.KindOf(err) == errs.Unavailable {
			return stays, err
		}
	}
	visited := l.visitedBy(w)
	err = l.forgetWithAddress(ctx, w, &stays, func(ctx context.Context) *errs.Error {
		if err := host.Remove(ctx, name, o.Force); err != nil && errs.KindOf(err) != errs.NotFound {
			return errs.New(errs.KindOf(err), "remove %s from %s: %w", name, w.Owner, err)
		}
		keep(&stays, w.Owner, owners.Spec, false)
		stays.Unit, stays.Points = unitLeft(w), l.pointHosts(w)
		return nil
	})
	if err == nil {
		l.removeLogs(ctx, w, visited)
	}
	return stays, err
}

// cancelStart withdraws the order to start a workload that is to be removed, because it may still be on its way. If it
// was not carried out, a workload that has come from another host returns there: that host has its newest files, and a
// removal records them as the owner's.
func (l *Services) cancelStart(ctx context.Context, w record.Workload, host workerapi.Calls, force bool) (returned bool, err error) {
	if err := l.keepsLastPoints(w, false); err != nil && !force {
		return false, err
	}
	st, err := host.Withdraw(ctx, w.Name, w.Epoch)
	if err != nil {
		return false, errs.New(errs.KindOf(err), "remove %s from %s: %w", w.Name, w.Owner, err)
	}
	back, failed := Settled(w, st).(record.WorkloadReturn)
	if !failed || w.Before.Owner == w.Owner {
		return false, nil
	}
	return true, l.node.Observe(ctx, back)
}

// askedAtOnce is how many hosts are asked for their logs at a time.
const askedAtOnce = 32

// visitedBy returns the hosts on which a restore of a workload may have failed. In a large cluster it names only those of
// its moves and points.
func (l *Services) visitedBy(w record.Workload) []string {
	hosts := l.pointHosts(w)
	l.node.Read(func(s *record.State) {
		if len(s.Hosts) <= askedAtOnce {
			hosts = slices.AppendSeq(hosts, maps.Keys(s.Hosts))
		}
		for _, m := range s.Migrations {
			if m.Workload == w.Name {
				hosts = append(hosts, m.Source, m.Target)
			}
		}
	})
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// removeLogs tells hosts to delete the log of a removed workload's last failed dump or restore. It skips hosts that
// still have anything else of the workload. A host that does not answer in time keeps its log.
func (l *Services) removeLogs(ctx context.Context, w record.Workload, hosts []string) {
	const within = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var calls errgroup.Group
	calls.SetLimit(askedAtOnce)
	for _, name := range hosts {
		host, err := l.fleet.Awake(name)
		if err != nil || name == w.Owner {
			continue
		}
		calls.Go(func() error {
			if _, err := l.fleet.StatusOn(ctx, name, w.Name); errs.KindOf(err) == errs.NotFound {
				_ = host.Remove(ctx, w.Name, false) // it drops the log, and answers that it has no such workload
			}
			return nil
		})
	}
	_ = calls.Wait()
}

// forgetWithin bounds forget. The owner may have to end a tree first.
const forgetWithin = 10 * time.Minute

// forget calls order, which tells the owner to give up the workload, and then removes the workload from the record. It
// continues if the caller disconnects, because the workload counts as lost between the two steps.
func (l *Services) forget(ctx context.Context, w record.Workload, order func(context.Context) *errs.Error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), forgetWithin)
	defer cancel()
	defer context.AfterFunc(l.fleet.Lead, cancel)()
	if err := order(ctx); err != nil {
		if kind := errs.KindOf(err); kind == errs.Unavailable || kind == errs.Timeout {
			return err.WithNext("%s may have done it all the same: repeat the command when it answers", w.Owner)
		}
		return err
	}
	l.fleet.Drop(w.Owner, w.Name)
	if err := l.node.Record(ctx, record.WorkloadRemove{Name: w.Name, Epoch: w.Epoch}); err != nil {
		return errs.New(errs.KindOf(err), "host %s has let go of %s, and the record has not: %w", w.Owner, w.Name, err).WithNext("repeat the command")
	}
	return nil
}

// removeLost forgets a workload whose owner is no longer a member, and what other hosts have of it.
func (l *Services) removeLost(ctx context.Context, w record.Workload, o api.RemoveOptions) (api.Removal, error) {
	if err := l.keepsLastPoints(w, false); err != nil && !o.Force {
		return api.Removal{}, err
	}
	stays, err := l.removeCopies(ctx, w, workload.Status{}, o.Force)
	stays.Unit = unitLeft(w)
	if err != nil {
		return stays, err
	}
	stays.Points = l.pointHosts(w)
	return stays, l.node.Record(ctx, record.WorkloadRemove{Name: w.Name, Epoch: w.Epoch})
}

// keep adds a workload's unshared volumes on a host to the files that r reports as kept. older is true if the workload
// has run elsewhere since.
func keep(r *api.Removal, host string, s workload.Spec, older bool) {
	for _, v := range s.Volumes {
		if !v.Shared {
			r.Files = append(r.Files, api.Directory{Host: host, Path: v.Host, Older: older})
		}
	}
}

// removeCopies removes a workload's remains from the hosts that do not own it. A living tree needs force. owners is the
// owner's status. A host that does not answer keeps its remains; `drover rm --host` removes them later, even if the
// record no longer has the workload.
func (l *Services) removeCopies(ctx context.Context, w record.Workload, owners workload.Status, force bool) (stays api.Removal, err error) {
	var copies []workload.Status
	var on []string
	for _, left := range l.fleet.Copies(w.Name, w.Owner) { // a host's last report may predate the end of a migration
		if l.fleet.Silent(left.Host, time.Now()) {
			stays.Unheard = append(stays.Unheard, left.Host)
			continue
		}
		st, err := l.fleet.StatusOn(ctx, left.Host, w.Name)
		switch {
		case errs.KindOf(err) == errs.NotFound && err != nil:
			continue
		case err != nil:
			return stays, err
		case !force && !fleet.Ended(st.State):
			return stays, errs.New(errs.Conflict, "host %s still has a copy of %s, %s", left.Host, w.Name, st.State).
				WithNext("drover rm %s --host %s, or drover rm --force %s to be rid of all", w.Name, left.Host, w.Name)
		}
		copies, on = append(copies, st), append(on, left.Host)
	}
	for i, left := range copies {
		err := l.removeCopy(ctx, w, on[i], left, mayBeLast(w, left, owners), &stays)
		switch errs.KindOf(err) {
		case errs.Unavailable, errs.Timeout: // the host just went down
			stays.Unheard = append(stays.Unheard, on[i])
		default:
			if err != nil {
				return stays, err
			}
		}
	}
	return stays, nil
}

// mayBeLast reports whether a host's volume files may be the newest that exist. They may if the tree ended there,
// because no other host has received them since. Files left by a tree that moved away are older than the owner's, if
// the owner has any and has got them by moves alone.
func mayBeLast(w record.Workload, left, owners workload.Status) bool {
	return left.State != workload.Fenced || owners.Epoch < left.Epoch || superseded(w, left)
}

// superseded reports whether a workload was recovered or started anew after the epoch of a fenced tree, whose files may
// then have writes that exist nowhere else.
func superseded(w record.Workload, left workload.Status) bool {
	return left.State == workload.Fenced && (left.Epoch < w.Line || w.Recovery != nil && left.Epoch < w.Recovery.Epoch)
}

// removeNamed removes one host's remains of a workload that another host owns, or that the record does not know. While
// the workload is alive elsewhere, a fenced copy is only useful for inspection. Otherwise it may be the last copy, and
// removing it needs force.
func (l *Services) removeNamed(ctx context.Context, name string, o api.RemoveOptions) (stays api.Removal, err error) {
	w, err := l.node.Workload(name)
	switch {
	case err != nil:
		w = record.Workload{Name: name}
		l.node.Read(func(s *record.State) { w.Epoch = s.Retired })
	case w.Migration != "":
		return stays, errs.New(errs.Conflict, "cannot remove a copy of %s while migration %s moves it", name, w.Migration).
			WithNext("wait for it, or drover abort %s", w.Migration)
	case w.Owner == o.Host: // it may have come there since the caller saw the copy
		return stays, errs.New(errs.Conflict, "%s belongs to %s: what is there is the service itself, and --host removes only a copy", name, o.Host).
			WithNext("drover show %s lists its copies; without --host, the service and its restore points are removed", name)
	}
	if _, err := l.fleet.Awake(o.Host); err != nil {
		return stays, err
	}
	left, err := l.fleet.StatusOn(ctx, o.Host, name)
	if err != nil && errs.KindOf(err) == errs.NotFound {
		if gone, found, err := l.removePoints(ctx, w, o); found {
			return gone, err
		}
	}
	if errs.KindOf(err) == errs.NotFound && w.Owner == "" {
		return stays, errs.New(errs.NotFound, "%w", err).WithNext("to let it start the unit of a removed service: drover rearm UNIT --host %s", o.Host)
	}
	if err != nil {
		return stays, err
	}
	var owners workload.Status
	if w.Owner != "" && !l.fleet.Silent(w.Owner, time.Now()) {
		owners, _ = l.fleet.StatusOn(ctx, w.Owner, name) // an owner that cannot say that it has the workload does not count
	}
	switch lives := owners.Epoch == w.Epoch && (owners.State == workload.Running || owners.State == workload.Stopped); {
	case fleet.Ended(left.State) || o.Force:
	case left.State != workload.Fenced:
		return stays, errs.New(errs.Conflict, "%s is %s on %s", name, left.State, o.Host).WithNext("drover rm %s --host %s --force, if it is a leftover", name, o.Host)
	case !lives:
		return stays, errs.New(errs.Conflict, "the copy of %s on %s may be the last that there is: the service is not known to live elsewhere", name, o.Host).
			WithNext("drover rm %s --host %s --force, if it is not wanted", name, o.Host)
	}
	return stays, l.removeCopy(ctx, w, o.Host, left, !o.Force && mayBeLast(w, left, owners), &stays)
}

// removeCopy tells a host to remove its leftovers of a workload, including the volume files unless keepFiles is set.
func (l *Services) removeCopy(ctx context.Context, w record.Workload, on string, left workload.Status, keepFiles bool, stays *api.Removal) error {
	h, err := l.node.Host(on)
	if err != nil {
		return err
	}
	keepFiles = keepFiles && len(left.Spec.Volumes) > 0
	if err := l.fleet.Worker(h).RemoveCopy(ctx, w.Name, w.Epoch, keepFiles); err != nil && errs.KindOf(err) != errs.NotFound {
		return errs.New(errs.KindOf(err), "remove the copy of %s from %s: %w", w.Name, on, err)
	}
	if keepFiles {
		from := len(stays.Files)
		keep(stays, on, left.Spec, w.Owner != "" && left.Epoch < w.Epoch && !w.FilesUnsure)
		for i := range stays.Files[from:] {
			stays.Files[from+i].Outlived = superseded(w, left)
		}
		if left.Root != "" {
			stays.Roots = append(stays.Roots, on)
		}
	}
	l.fleet.Drop(on, w.Name)
	return nil
}
