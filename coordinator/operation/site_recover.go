package operation

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	// askFor limits one probe call. A probe's command may take 5 s.
	askFor = 6 * time.Second
	// tryAgain is the pause before a workload is checked again.
	tryAgain = 500 * time.Millisecond
	// conflictWithin is how long a conflict counts as temporary, because another user may just have started a recovery.
	conflictWithin = 5 * time.Second
	// siteRecoveriesAtOnce is how many workloads are recovered concurrently.
	siteRecoveriesAtOnce = 8
)

// SiteCluster is the set of calls needed to recover a site. Each is safe to repeat.
type SiteCluster interface {
	Workload(ctx context.Context, name string) (api.Workload, error)
	Recover(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error)
	Probe(ctx context.Context, name string, p api.Probing) (workerapi.ProbeReport, error)
}

// run is one recovery of a site.
type run struct {
	req   api.SiteRequest
	from  SiteCluster
	tell  func(api.SiteResult)
	slots chan struct{} // for recoveries

	mu      sync.Mutex
	results []api.SiteResult
}

// RecoverSite recovers the workloads of a site that are not running, probes all of them, and calls tell whenever a result
// changes.
//
// A stage is over when all its workloads work, all have ended, or its time is up. Restores still in progress then
// continue, and RecoverSite waits for them at the end.
func RecoverSite(ctx context.Context, req api.SiteRequest, from SiteCluster, tell func(api.SiteResult)) {
	s := &run{req: req, from: from, tell: tell, slots: make(chan struct{}, siteRecoveriesAtOnce), results: req.Waiting()}
	var all sync.WaitGroup
	defer all.Wait()
	InOrder(ctx, req.Groups, func(first int, stage api.Group) bool {
		until := time.Now().Add(stage.Limit())
		ended := make(chan bool, len(stage.Workloads))
		for i, m := range stage.Workloads {
			all.Go(func() { ended <- s.bring(ctx, first+i, m, until) })
		}
		works, limit := true, time.After(stage.Limit()+askFor) // allow a probe in flight to finish
		for range stage.Workloads {
			select {
			case one := <-ended:
				works = works && one
			case <-limit:
				works = false
			}
			if !works && time.Now().After(until) {
				break
			}
		}
		return works
	}, func(i int, failed string) {
		s.set(i, func(r *api.SiteResult) {
			if r.State = api.SiteInterrupted; failed != "" {
				r.State, r.Error = api.SiteSkipped, "group "+failed+" does not work"
			}
		})
	})
}

// bring recovers one workload if it is not running, and reports whether it works.
func (s *run) bring(ctx context.Context, i int, m api.GroupMember, until time.Time) bool {
	began := time.Now()
	err := s.insist(ctx, i, m, until)
	s.set(i, func(r *api.SiteResult) {
		r.Waits, r.Took = "", time.Since(began)
		switch {
		case err == nil:
			r.State = api.SiteWorks
		case ctx.Err() != nil:
			r.State = api.SiteInterrupted
		default:
			r.State, r.Error, r.Next = api.SiteFailed, err.Error(), errs.NextOf(err)
		}
	})
	return err == nil
}

// insist retries until a workload works, its stage's time is up, or it fails permanently.
func (s *run) insist(ctx context.Context, i int, m api.GroupMember, until time.Time) error {
	var contradicted time.Time
	for {
		w, err := s.from.Workload(ctx, m.Workload)
		if err == nil {
			err = s.start(ctx, i, w, until)
		}
		if err == nil {
			err = s.ask(ctx, i, w, m, until)
		}
		kind := errs.KindOf(err)
		if err != nil && kind == errs.Conflict && contradicted.IsZero() {
			contradicted = time.Now()
		}
		transient := kind == errs.Unavailable ||
			kind == errs.Conflict && time.Since(contradicted) < conflictWithin
		if err == nil || !transient || ctx.Err() != nil || time.Now().After(until) {
			return err
		}
		s.set(i, func(r *api.SiteResult) { r.Waits = err.Error() })
		wait.Sleep(ctx, tryAgain)
	}
}

// start recovers a workload unless it runs.
func (s *run) start(ctx context.Context, i int, w api.Workload, until time.Time) error {
	r := s.result(i)
	said := w.Status.State
	switch {
	case r.Host != "" && !r.Already && down(said):
		return errs.New(errs.Failed, "%s has started on %s, and is %s", w.Name, w.Owner, said).
			WithNext("drover logs %s", w.Name)
	case said == workload.Starting:
		return errs.New(errs.Unavailable, "%s is just being started on %s", w.Name, w.Owner)
	case r.Host != "" && runs(said):
		return nil
	case said == workload.Stopped:
		return errs.New(errs.Failed, "%s is stopped on %s, and was not lost", w.Name, w.Owner).
			WithNext("drover continue %s", w.Name)
	case s.req.Leaves(w):
		s.set(i, func(r *api.SiteResult) {
			r.Host, r.Already, r.State = w.Owner, r.State == api.SiteWaiting, api.SiteAsked
			if done := w.Recovery.Stands(); done != nil && done.Epoch == w.Epoch {
				r.Point = done.Point
			}
		})
		return nil
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if time.Now().After(until) {
		return errs.New(errs.Failed, "its group timed out before it could start").WithNext("raise the group's time limit (key within)")
	}
	s.set(i, func(r *api.SiteResult) { r.State, r.Waits = api.SiteRecovering, "" })
	done, err := s.from.Recover(ctx, w.Name, s.req.Options(w.Owner))
	if err == nil {
		s.set(i, func(r *api.SiteResult) {
			r.Host, r.Point, r.Already = done.Workload.Owner, done.Recovery.Point, done.Already
			r.Notes = strings.Join(done.Workload.Status.Notes, "\n")
		})
	}
	if err != nil && errs.KindOf(err) == errs.Refused && said == workload.Silent && !slices.Contains(s.req.Off, w.Owner) {
		err = errs.New(errs.Refused, "%w", err).
			WithNext("switch %s off, or cut it off for good, and repeat the command with --off %[1]s --reason TEXT", w.Owner)
	}
	return err
}

// ask runs a workload's probes in turn, and repeats each until it passes. It makes at least one attempt.
func (s *run) ask(ctx context.Context, i int, w api.Workload, m api.GroupMember, until time.Time) error {
	asked := []api.Probing{{Within: askFor}} // without probes, check only that it runs
	probes := m.Probes
	if len(probes) == 0 && w.Protection != nil {
		probes = w.Protection.Probes
	}
	if len(probes) > 0 {
		asked = nil
	}
	for _, p := range probes {
		asked = append(asked, api.Probing{Probes: []workerapi.Probe{p}, Within: askFor})
	}
	for _, p := range asked {
		s.set(i, func(r *api.SiteResult) { r.State, r.Waits = api.SiteAsked, api.ProbesText(p.Probes...) })
		for {
			report, err := s.from.Probe(ctx, w.Name, p)
			if err != nil {
				return err
			}
			if report.Error == "" {
				break
			}
			if now, err := s.from.Workload(ctx, w.Name); err == nil && down(now.Status.State) {
				return errs.New(errs.Failed, "%s", report.Error).WithNext("%s", report.Next)
			}
			why := report.Error // names the time of this call, not that of the stage
			if n := len(report.Probes); n > 0 {
				why = api.ProbesText(report.Probes[n-1].Probe) + " has not passed: " + report.Probes[n-1].Said
			}
			if time.Now().After(until) {
				return errs.New(errs.Failed, "%s", why).WithNext("%s", report.Next)
			}
			s.set(i, func(r *api.SiteResult) { r.Waits = why })
			wait.Sleep(ctx, tryAgain)
		}
	}
	return nil
}

// runs reports whether a workload in that state is alive on its host.
func runs(s workload.State) bool {
	return s == workload.Running || s == workload.Migrating || s == workload.HeldState
}

// down reports whether a workload in that state will not answer without intervention.
func down(s workload.State) bool {
	return s == workload.Exited || s == workload.Lost || s == workload.Stopped || s == workload.Fenced
}

func (s *run) result(i int) api.SiteResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.results[i]
}

// set updates result i, and calls s.tell if it has changed.
func (s *run) set(i int, change func(*api.SiteResult)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.results[i]
	change(&s.results[i])
	if s.results[i] != was {
		s.tell(s.results[i])
	}
}
