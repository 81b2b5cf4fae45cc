package recovery

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/transfer/link"
)

const (
	failoverTick = 500 * time.Millisecond
	// heardWithin is the maximum age of the last heartbeat of a host that is to take a workload over.
	heardWithin = 3 * time.Second
	// A recovery that fails is tried again after firstRetry, then after twice as long each time, up to lastRetry.
	firstRetry, lastRetry = time.Second, time.Minute
)

// attempt is the state of one workload's automatic recovery.
type attempt struct {
	running   bool
	notBefore time.Time
	backOff   time.Duration
	why       reason.Reason // of the delay
	asked     time.Time     // when the owner was first heard asking to start the workload
	failed    failedRestores
}

// delay puts the next try off, and notes why.
func (a *attempt) delay(now time.Time, by time.Duration, why reason.Reason) {
	why.Since = cmp.Or(a.why.Since, now.UTC())
	a.notBefore, a.why = now.Add(by), why
}

// casualty is a workload that is to be recovered now. expiry is nil if the record knows that it is lost.
type casualty struct {
	record.Workload
	expiry *record.Expiry
	// unrestorable says why it is to start afresh on the point's files, or is "".
	unrestorable string
}

// recoverAutomatically recovers workloads whose leases have run out or whose hosts have lost them, until ctx is done.
func (rc *Recovery) recoverAutomatically(ctx context.Context) {
	ctx = link.WithPeer(ctx, pki.Coordinator(rc.node.Name))
	var work sync.WaitGroup
	defer work.Wait()
	for ctx.Err() == nil {
		var auto []record.Workload
		var outages map[string]Outage
		rc.node.Read(func(s *record.State) {
			for name := range s.Protected() {
				if w := s.Workloads[name]; w.Auto() {
					auto = append(auto, w)
				}
			}
			if len(auto) > 0 {
				outages = Outages(s)
			}
		})
		found, next := rc.casualties(auto, outages)
		for _, group := range bySet(found) {
			work.Go(func() { rc.attemptFailovers(ctx, group) })
		}
		wait.Sleep(ctx, time.Until(next))
	}
}

// casualties returns the workloads to recover now, and when to check again. It revokes their leases at one instant, so
// that a host that comes back just then does not thaw only some of its workloads.
func (rc *Recovery) casualties(auto []record.Workload, outages map[string]Outage) (found []casualty, next time.Time) {
	ls := rc.leases
	ls.mu.Lock()
	defer ls.mu.Unlock()
	now, before := time.Now(), ls.progress
	next, ls.progress = now.Add(failoverTick), map[string]*attempt{}
	ready := map[string]bool{}
	for _, w := range auto {
		due, counts := ls.table.Due(w)
		if counts && due.After(now) && due.Before(next) {
			next = due
		}
		overdue := counts && now.Sub(ls.table.Granted(w.Name)) > w.Lease.For/2
		a := cmp.Or(before[w.Name], &attempt{})
		if !overdue && !a.running && w.Life != record.Lost && w.Life != record.Starting {
			continue
		}
		switch ls.progress[w.Name] = a; {
		case a.running:
		case outages[w.Owner].Spares(w): // afterwards the owner gets the time of a lease to renew it, or to start the workload
			a.delay(now, w.Protection.Lease, leftToOwner(w, outages[w.Owner]))
		case overdue && !rc.hearsPointHost(w, now):
			// This leader may be the one that is cut off. Give the owner as much time to return as after an election.
			a.delay(now, w.Lease.Wait(), noHeir(w))
		case now.Before(a.notBefore):
		case rc.awaitsOwner(w, a, now), AwaitsBoot(w, now):
		default:
			ready[w.Name] = counts && !now.Before(due) || w.Life == record.Lost
		}
	}
	for _, w := range auto {
		if !ready[w.Name] {
			continue
		}
		a := ls.progress[w.Name]
		if why := rc.waitsForSetLocked(w, auto, ready, now); why.Code != "" {
			a.delay(now, 0, cmp.Or(a.why, why))
			continue
		}
		a.running, found = true, append(found, casualty{w, ls.table.Revoke(w, now), a.failed.fallback(w.Protection)})
	}
	return found, next
}

// awaitsOwner extends AwaitsBoot: the owner's time also counts from when it asks to start the workload, and from
// the election, because the whole cluster may have been shut down.
func (rc *Recovery) awaitsOwner(w record.Workload, a *attempt, now time.Time) bool {
	if w.Protection.HoldOutput {
		return false
	}
	grace := max(w.Protection.Lease, 2*fleet.SettledAfter)
	if st, _ := rc.fleet.Status(w.Owner, w.Name); st.AsksToStart {
		a.asked = cmp.Or(a.asked, now)
		return now.Sub(a.asked) < grace
	}
	return w.Life == record.Lost && w.End.Restarts() && now.Sub(rc.fleet.Since) < grace
}

// hearsPointHost reports whether a host other than the owner stores a restore point of w and has reported recently.
func (rc *Recovery) hearsPointHost(w record.Workload, now time.Time) bool {
	return slices.ContainsFunc(rc.fleet.PointHosts(w.Name), func(host string) bool {
		return host != w.Owner && now.Sub(rc.fleet.Report(host).At) < heardWithin
	})
}

func noHeir(w record.Workload) reason.Reason {
	return reason.New(reason.FailoverBlocked, "host %s does not renew the lease of %s, and no host with a restore point "+
		"has answered throughout: from the lease's end it is frozen, until one of them is back", w.Owner, w.Name).
		WithCommand(fleet.SeeWorker)
}

// leftToOwner says why a workload whose host a maintenance has taken down is not recovered.
func leftToOwner(w record.Workload, o Outage) reason.Reason {
	if o.Late {
		return reason.New(reason.FailoverBlocked, "host %s is not back from maintenance %s, and %s is not failed over: "+
			"that would lose what it wrote after its last restore point", w.Owner, o.Maintenance, w.Name).
			WithCommand("bring %s back; if it is gone for good, drover uncordon %[1]s lets the failover go ahead", w.Owner)
	}
	return reason.New(reason.WaitsForRestart, "maintenance %s is at work on %s: %s is not failed over, and goes on there with its own files",
		o.Maintenance, w.Owner, w.Name).WithCommand("drover show maintenance/%s", o.Maintenance)
}

// noteAttempt notes what came of an attempt to recover a workload.
func (rc *Recovery) noteAttempt(ctx context.Context, w casualty, err error) {
	if err != nil && ctx.Err() == nil {
		rc.node.Log.Warn("a workload could not be recovered automatically yet", "workload", w.Name, "error", err)
	}
	// If there was no verdict, a host that comes back must be able to thaw its tree.
	for err != nil && w.expiry != nil && ctx.Err() == nil &&
		rc.node.Observe(ctx, record.LeaseReissue{Name: w.Name, ID: w.expiry.ID}) != nil {
		wait.Sleep(ctx, failoverTick)
	}
	rc.leases.mu.Lock()
	defer rc.leases.mu.Unlock()
	a := rc.leases.progress[w.Name]
	if a == nil || err == nil {
		delete(rc.leases.progress, w.Name)
		return
	}
	if !a.failed.note(err) && w.unrestorable != "" { // it may be unable to start afresh, and the processes get new tries
		a.failed = failedRestores{}
	}
	a.running, a.backOff = false, wait.Backoff(a.backOff, firstRetry, lastRetry)
	pause := a.backOff
	if promised, ok := errors.AsType[promisedError](err); ok {
		pause = promised.left
	}
	if full, ok := errors.AsType[noRoomError](err); ok && full.busy {
		pause = firstRetry
	}
	a.delay(time.Now(), pause, reason.New(reason.FailoverBlocked, "%s does not run, and could not be recovered yet: %s",
		w.Name, err).WithCommand("%s", cmp.Or(errs.NextOf(err), "drover list points "+w.Name)))
}

// withoutPoint handles a workload that is not to be restored from a point now. After a failed recovery it prefers the old
// tree, if its host has reported that as fenced.
func (rc *Recovery) withoutPoint(ctx context.Context, w casualty) (handled bool, _ error) {
	left, _ := rc.fleet.Status(w.Owner, w.Name)
	switch r := w.Recovery; {
	case w.Migration != "":
		return true, rc.abandonMigration(ctx, w)
	case w.ByHand:
		return true, errs.New(errs.Refused, "it was lost while no coordinator was there, so a person decides").
			WithNext("drover recover %s", w.Name)
	case w.Vouched() && w.Recovery.Epoch+1 == w.Epoch:
		return true, errs.New(errs.Refused, "%s vouched that host %s was off, and that recovery failed", r.By, w.Owner).
			WithNext("drover recover %s", w.Name)
	case w.expiry == nil && left.State == workload.Fenced && !rc.fleet.Silent(w.Owner, time.Now()):
		_, err := rc.lifecycle.TakeBack(ctx, w.Workload, api.ContinueOptions{Host: w.Owner})
		return true, err
	}
	return false, nil
}

// placeCasualties is place for a failover. point is that of the first.
func (rc *Recovery) placeCasualties(ctx context.Context, group []casualty, point api.Point, to string) (api.Point, func(), error) {
	first := group[0]
	a := arrival{point: point, to: to, rank: func(host string) int64 { return rc.rank(first.Workload, host) }}
	for _, w := range group {
		a.all = append(a.all, w.Workload)
	}
	point, release, err := rc.place(ctx, rc.room, a)
	if err != nil && first.expiry != nil {
		err = errs.New(errs.KindOf(err), "%w", err).WithNext("free some memory there; or switch %s off, and name a host that has room: "+
			"drover recover %s --to HOST --off %[1]s --reason TEXT", first.Owner, first.Name)
	}
	return point, release, err
}

// failoverPoint returns the newest restore point on a host that can take the workload over. Among hosts with the same
// point, preferred is chosen first.
func (rc *Recovery) failoverPoint(ctx context.Context, w casualty, preferred string) (api.Point, error) {
	if time.Since(rc.fleet.Since) < heardWithin && rc.protection.View(time.Now()).Early() {
		return api.Point{}, errs.New(errs.Unavailable, "not all hosts have told the new leader which points they keep")
	}
	var points []api.Point
	var unheard []string
	for _, host := range rc.protection.Hosts(w.Workload) {
		if host == w.Owner && w.expiry != nil {
			unheard = append(unheard, host)
			continue
		}
		asking, cancel := context.WithTimeout(ctx, node.AskWithin)
		some, err := rc.protection.PointsOn(asking, host, []record.Workload{w.Workload})
		cancel()
		if points = append(points, some...); err != nil {
			unheard = append(unheard, host)
		}
	}
	if len(points) == 0 {
		return api.Point{}, noPoints(w.Workload, unheard)
	}
	best, err := protection.ChoosePoint(w.Workload, rc.ofOneInstant(ctx, points), api.RecoverOptions{}, func(host string) int64 {
		if host == preferred {
			return math.MaxInt64
		}
		return rc.rank(w.Workload, host)
	})
	if err != nil {
		return best, err
	}
	return best, rc.protection.NoNewer(w.Workload, best, api.RecoverOptions{}, unheard)
}

// abandonMigration ends a migration whose source has lost its lease. The recovery follows when the target has rolled
// back, so it always returns an error. It does not wait for a silent target, whose copy cannot run without COMMIT.
func (rc *Recovery) abandonMigration(ctx context.Context, w casualty) error {
	m, err := rc.node.Migration(w.Migration)
	if err != nil {
		return err
	}
	why := "the lease of " + w.Name + " on host " + m.Source + " has run out"
	if w.expiry != nil && !m.Phase.Decided() {
		err = rc.node.Observe(ctx, record.Step{
			Migration: m.ID, From: m.Phase, Epoch: w.Epoch, Events: []migration.Event{migration.EvAbort},
			Reason: why, Code: reason.HostSilent, Next: fleet.SeeWorker,
		})
	}
	giveUp := func(d api.Decision) {
		if w.expiry != nil && err == nil && !m.Fenced(d.About()) {
			err = rc.node.Observe(ctx, record.Resolve{
				Migration: m.ID, From: migration.Aborted, Epoch: w.Epoch, Decision: d, Host: m.Host(d.About()), Reason: why,
			})
		}
	}
	giveUp(api.SourceIsDead)
	if rc.fleet.Silent(m.Target, time.Now()) {
		giveUp(api.TargetIsDead)
	}
	if err != nil {
		return err
	}
	return errs.New(errs.Conflict, "migration %s is being rolled back first", m.ID).WithNext("drover show %s", m.ID)
}
