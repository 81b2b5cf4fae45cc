package recovery

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// A trial is a drill whose copies never run. Each point host says in its heartbeats which of its points need one, and what
// the last has shown. The leader orders them, one set at a time on each host.

const (
	trialTick = 500 * time.Millisecond
	// trialWithin bounds a trial. Loading a container's image can take minutes.
	trialWithin = 15 * time.Minute
	// untriedFor is how long the newest point may wait for its trial before health reports that.
	untriedFor = time.Minute
	// reportWithin is how long the leader prefers what a trial has returned to what the host's heartbeats say.
	reportWithin = 5 * time.Second
	// maxTries is how many orders in a row may end without a result before that is reported.
	maxTries = 6
)

// keptOn names a workload's points on one host.
type keptOn struct{ host, workload string }

// order is the leader's last order for a trial.
type order struct {
	ended  time.Time
	result workerapi.Trial // zero if it has none
	// Without a result, err says why, and tries counts such orders in a row.
	err   error
	tries int
}

// orders holds the last order for each keptOn. The zero value is ready to use.
type orders struct {
	mu   sync.Mutex
	last map[keptOn]order
}

func (o *orders) of(key keptOn) order {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last[key]
}

func (o *orders) note(key keptOn, result workerapi.Trial, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.last == nil {
		o.last = map[keptOn]order{}
	}
	next := order{ended: time.Now(), result: result, err: err}
	if err != nil {
		next.tries = o.last[key].tries + 1
	}
	maps.DeleteFunc(o.last, func(_ keptOn, old order) bool { return time.Since(old.ended) > trialWithin })
	o.last[key] = next
}

// trialOn returns what is known of the trials of a workload's newest point on a host.
func (ds *Drills) trialOn(host string, kept workerapi.KeptPoints) workerapi.Trial {
	t, last := kept.Trial, ds.orders.of(keptOn{host, kept.Workload})
	ago := time.Since(last.ended)
	if last.result.Time.After(t.Time) && ago < reportWithin {
		return last.result
	}
	if last.err != nil {
		t.Due = t.Due && ago >= min(trialTick<<min(last.tries-1, 10), untriedFor)
	}
	if last.tries >= maxTries && t.State == workerapi.TrialNone {
		t.Error, t.Next = last.err.Error(), errs.NextOf(last.err)
	}
	return t
}

// KeepTried orders the trials that hosts ask for, until ctx is done.
func (ds *Drills) KeepTried(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	var busy node.Claims // hosts
	for wait.Sleep(ctx, trialTick) {
		var hosts []string
		ds.node.Read(func(s *record.State) { hosts = slices.Collect(maps.Keys(s.Hosts)) })
		for _, host := range hosts {
			if busy.Taken(host) || ds.fleet.Silent(host, time.Now()) {
				continue
			}
			if set := ds.nextTrial(host); len(set) > 0 {
				done, _ := busy.Take(host)
				work.Go(func() {
					defer done()
					for ; len(set) > 0 && ctx.Err() == nil; set = ds.nextTrial(host) {
						ds.try(ctx, host, set)
					}
				})
			}
		}
	}
}

// nextTrial returns the set whose trial on a host is due and has waited longest, or nil.
func (ds *Drills) nextTrial(host string) []record.Workload {
	var due []workerapi.KeptPoints
	for _, kept := range ds.fleet.Report(host).Facts.Points {
		if kept.Trial.Due && ds.trialOn(host, kept).Due {
			due = append(due, kept)
		}
	}
	slices.SortStableFunc(due, func(a, b workerapi.KeptPoints) int { return a.Trial.Time.Compare(b.Trial.Time) })
	for _, kept := range due {
		w, err := ds.node.Workload(kept.Workload)
		if err != nil || !isTriedOn(w, host) {
			continue
		}
		if set := ds.triedWith(w, host); len(set) > 0 {
			return set
		}
	}
	return nil
}

// isTriedOn reports whether a host is to try a workload's points now. A trial must not slow a move or a recovery down.
func isTriedOn(w record.Workload, host string) bool {
	return w.Protection != nil && w.Life == record.Started && w.Migration == "" && w.Owner != host &&
		w.Points != nil && slices.Contains(w.Points.To, host)
}

// triedWith returns w and the members of its set whose processes a host would restore with it. It returns nil for a while if
// the point of one of them is still to come.
func (ds *Drills) triedWith(w record.Workload, host string) (set []record.Workload) {
	isEarly := time.Since(ds.fleet.Kept(host, w.Name).Trial.Since) < untriedFor/2
	for _, m := range ds.withSets([]record.Workload{w}) {
		kept := ds.fleet.Kept(host, m.Name)
		switch {
		case m.Name != w.Name && m.Points != nil && !slices.Contains(m.Points.To, host):
		case !isTriedOn(m, host) || kept.Epoch != m.Epoch || !m.Explains(host, kept):
			if isEarly {
				return nil
			}
		case kept.Trial.State != "":
			set = append(set, m)
		}
	}
	return set
}

// try has a host try a set's newest points, and notes what came of it.
func (ds *Drills) try(ctx context.Context, host string, set []record.Workload) {
	reports, err := ds.orderTrial(ctx, host, set)
	if err == nil && len(reports) != len(set) {
		err = errs.New(errs.Failed, "host %s has answered for %d of %d members", host, len(reports), len(set))
	}
	for i, w := range set {
		if err != nil {
			ds.orders.note(keptOn{host, w.Name}, workerapi.Trial{}, err)
			continue
		}
		r := brief(reports[i])
		result := workerapi.Trial{State: workerapi.TrialPassed, Time: r.Began, Took: r.Restored, Error: r.Error, Next: r.Next}
		if r.Error != "" {
			result.State = workerapi.TrialFailed
		}
		ds.orders.note(keptOn{host, w.Name}, result, nil)
	}
	ds.status.Invalidate()
}

func (ds *Drills) orderTrial(ctx context.Context, host string, set []record.Workload) ([]workerapi.DrillReport, error) {
	h, err := ds.status.Host(host)
	if err != nil {
		return nil, err
	}
	var members []workerapi.MemberDrill
	var need int64
	for _, w := range set {
		members = append(members, workerapi.MemberDrill{Name: w.Name, DrillRequest: workerapi.DrillRequest{Trial: true, Key: w.PointsKey}})
		need += ds.recovery.PointNeed(w, api.Point{})
	}
	h.Cordoned = false // it keeps the points all the same
	leave, why, _ := ds.reservations.enter(h, set[0].Name, need)
	if leave == nil {
		return nil, errs.New(errs.Refused, "there is no room for it on %s", why).
			WithNext("free some memory there, or have its points kept on another host")
	}
	defer leave()
	worker, err := ds.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, trialWithin)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() {
		wait.Until(ctx, trialTick/5, func() bool {
			return slices.ContainsFunc(set, func(w record.Workload) bool { return ds.hasChanged(w, host) })
		})
		cancel()
	})
	return ds.drillOn(ctx, worker, members)
}

// hasChanged reports whether the trial of a workload on a host has become pointless, or is in the way.
func (ds *Drills) hasChanged(was record.Workload, host string) bool {
	w, err := ds.node.Workload(was.Name)
	return err != nil || w.Epoch != was.Epoch || !isTriedOn(w, host) || ds.fleet.Silent(w.Owner, time.Now())
}

// TrialOf returns what the point hosts say of a live workload's newest point, and the problems in that. The worst result
// counts. It does not read the record.
func (ds *Drills) TrialOf(w record.Workload, now time.Time) (out workerapi.Trial, problems []reason.Reason) {
	if w.Points == nil {
		return out, nil
	}
	weight := []workerapi.TrialState{"", workerapi.TrialPassed, workerapi.TrialNone, workerapi.TrialFailed}
	for _, host := range w.Points.To {
		kept := ds.fleet.Kept(host, w.Name)
		if kept.Epoch != w.Epoch || ds.fleet.Silent(host, now) {
			continue
		}
		t := ds.trialOn(host, kept)
		if slices.Index(weight, t.State) > slices.Index(weight, out.State) {
			out = t
		}
		if why := trialReason(w.Name, host, t, now); why.Code != "" && (w.Migration == "" || t.State == workerapi.TrialFailed) {
			problems = append(problems, why)
		}
	}
	out.Due = false
	return out, problems
}

// trialReason returns the problem with a workload's newest point on a host, or the zero Reason.
func trialReason(name, host string, t workerapi.Trial, now time.Time) reason.Reason {
	switch {
	case t.State == workerapi.TrialFailed:
		return reason.New(reason.PointUnrestorable, "the newest restore point of %s has failed its trial on %s, so only its files can be recovered there: %s",
			name, host, node.Short(t.Error)).
			WithCommand("%s; this tries it again: drover points verify %s", cmp.Or(t.Next, "fix that"), name)
	case t.State == workerapi.TrialNone && (t.Error != "" || now.Sub(t.Since) > untriedFor):
		return reason.New(reason.PointUntried, "the newest restore point of %s has had no trial on %s: %s", name, host,
			cmp.Or(node.Short(t.Error), "it waits for its turn")).
			WithCommand("%s", cmp.Or(t.Next, "this asks for one at once: drover points verify "+name))
	}
	return reason.Reason{}
}
