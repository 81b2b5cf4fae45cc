package maintenances

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/transfer/link"
)

const (
	staleWithin = 30 * time.Second // for a host's list
	// A restarted workload must run within backWithin, and then stay up for steadyFor before the next one is restarted.
	backWithin = 2 * time.Minute
	steadyFor  = 2 * time.Second
)

// Restarter is the part of the leader that restarts workloads.
type Restarter interface {
	RestartWorkload(ctx context.Context, name string, grace time.Duration) (api.Workload, error)
}

// restarts tracks the restarts of stale workloads that this leader has begun for maintenances.
type restarts struct {
	work sync.WaitGroup
	// outcomes has a *api.StaleWorkload for each restartKey. It is nil while the restart is under way.
	outcomes sync.Map
}

type restartKey struct{ maintenance, workload string }

// finish defers a decision to end a maintenance until its stale workloads, which still map replaced files, have been
// dealt with. It returns any other decision unchanged.
func (ms *Maintenances) finish(ctx context.Context, m api.Maintenance, f Facts, d Decision) Decision {
	if d.Step == nil || !d.Step.Ended {
		return d
	}
	r := Restarts{Hindrance: ms.blocker}
	if toLook(m) {
		r.Found = ms.findStale(ctx, m)
	}
	ms.restarts.outcomes.Range(func(k, v any) bool {
		if key := k.(restartKey); key.maintenance != m.Spec.Name {
			return true
		} else if m.Stale != nil && slices.ContainsFunc(m.Stale.Workloads, func(w api.StaleWorkload) bool {
			return w.Name == key.workload && w.Step == api.StaleRestarting
		}) {
			r.Outcome = v.(*api.StaleWorkload)
		} else {
			ms.restarts.outcomes.Delete(k)
		}
		return true
	})
	d, w := finish(m, f, r, d)
	if w == nil {
		return d
	}
	key := restartKey{m.Spec.Name, w.Name}
	if _, begun := ms.restarts.outcomes.LoadOrStore(key, (*api.StaleWorkload)(nil)); !begun {
		by, _ := pki.ParsePrincipal(m.By)
		ms.restarts.work.Go(func() {
			if outcome := ms.restart(link.WithPeer(ctx, by), *w); ctx.Err() == nil { // else the next leader checks again
				ms.restarts.outcomes.Store(key, &outcome)
			}
		})
	}
	return d
}

// findStale asks the hosts that are done which of their workloads map replaced files.
func (ms *Maintenances) findStale(ctx context.Context, m api.Maintenance) (found api.Staleness) {
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(ordersAtOnce)
	for _, h := range m.Hosts {
		var living []string
		ms.node.Read(func(s *record.State) {
			living = slices.DeleteFunc(slices.Clone(s.Owned(h.Name)), func(name string) bool { return !s.Workloads[name].Active() })
		})
		if h.Step != api.StepDone || len(living) == 0 {
			continue
		}
		asking.Go(func() error {
			stale, err := ms.staleOn(ctx, h.Name)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				found.Unknown = append(found.Unknown, h.Name)
			}
			for _, name := range living {
				if files := stale[name]; len(files) > 0 {
					found.Workloads = append(found.Workloads, api.StaleWorkload{Name: name, Host: h.Name, Files: files, Step: api.StaleLeft})
				}
			}
			return nil
		})
	}
	_ = asking.Wait() // a host that fails is unknown
	slices.Sort(found.Unknown)
	slices.SortFunc(found.Workloads, func(a, b api.StaleWorkload) int { return strings.Compare(a.Name, b.Name) })
	return found
}

func (ms *Maintenances) staleOn(ctx context.Context, host string) (map[string][]string, error) {
	w, err := ms.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, staleWithin)
	defer cancel()
	stale, err := w.Stale(ctx)
	for name, files := range stale { // they go into the record
		stale[name] = files[:min(len(files), 16)]
		for i := range stale[name] {
			files[i] = node.Short(files[i])
		}
	}
	return stale, err
}

// blocker returns why a workload has to wait for its restart.
func (ms *Maintenances) blocker(name string) (why reason.Reason) {
	ms.node.Read(func(s *record.State) {
		if w := s.Workloads[name]; w.Migration != "" {
			why = reason.New(reason.WaitsForMigration, "%s is restarted when it has moved", name).WithCommand("drover watch %s", w.Migration)
		} else if s.GroupAllows(w) != nil {
			why = reason.New(reason.WaitsForGroup, "%s is restarted when fewer members of group %s are moving", name, w.Group)
		}
	})
	return why
}

// restart restarts a workload that still runs on its host with replaced files, and waits until it is steady. An earlier
// leader may have done some of these steps.
func (ms *Maintenances) restart(ctx context.Context, w api.StaleWorkload) api.StaleWorkload {
	end := func(step api.StaleStep, format string, args ...any) api.StaleWorkload {
		w.Step, w.Why = step, node.Short(fmt.Sprintf(format, args...))
		return w
	}
	now, err := ms.node.Workload(w.Name)
	if err != nil || now.Owner != w.Host || now.Ended() && !now.End.Restarts() && !now.End.Failed() {
		return end(api.StaleLeft, "it has been moved, stopped or removed meanwhile")
	}
	st, err := ms.awaitSteady(ctx, w, 0)
	switch {
	case err != nil:
		return end(api.StaleFailed, "%v", err)
	case st.State != workload.Running:
		return end(api.StaleLeft, "it is %s", st.State)
	}
	stale, err := ms.staleOn(ctx, w.Host)
	if err == nil && len(stale[w.Name]) > 0 {
		if err = ms.node.Fresh(ctx); err == nil {
			_, err = ms.lifecycle.RestartWorkload(ctx, w.Name, 0)
		}
	}
	after, unsteady := ms.awaitSteady(ctx, w, steadyFor)
	switch {
	case err != nil && unsteady == nil && after.Started.Equal(st.Started): // the old tree runs on
		return end(api.StaleLeft, "%v", err)
	case err != nil || unsteady != nil:
		return end(api.StaleFailed, "%v", cmp.Or(err, unsteady))
	}
	return end(api.StaleRestarted, "")
}

// awaitSteady returns a workload's status once the same tree has been alive for steadyPeriod. It fails if the tree ends
// meanwhile, or if backWithin elapses.
func (ms *Maintenances) awaitSteady(ctx context.Context, w api.StaleWorkload, steadyPeriod time.Duration) (st workload.Status, err error) {
	var first workload.Status
	var since time.Time
	ctx, cancel := context.WithTimeout(ctx, backWithin)
	defer cancel()
	for {
		st, err = ms.fleet.StatusOn(ctx, w.Host, w.Name)
		lives := !fleet.Ended(st.State) && st.State != workload.Starting
		switch {
		case err != nil:
		case !since.IsZero() && (!lives || !st.Started.Equal(first.Started)), !lives && st.End != nil && !st.End.Restarts():
			return st, errs.New(errs.Failed, "it has ended on %s", w.Host)
		case lives && since.IsZero():
			first, since = st, time.Now()
		}
		if err == nil && lives && time.Since(since) >= steadyPeriod {
			return st, nil
		}
		if !wait.Sleep(ctx, maintenanceTick/2) {
			return st, cmp.Or(err, error(errs.New(errs.Timeout, "it does not run on %s after %s", w.Host, backWithin)))
		}
	}
}
