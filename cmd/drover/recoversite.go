package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/rpc"
	"drover/internal/wait"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

const (
	// askFor limits one probe call. A probe's command may take 5 s.
	askFor = 6 * time.Second
	// tryAgain is the pause before a workload is checked again.
	tryAgain = 500 * time.Millisecond
	// conflictWithin is how long a conflict counts as temporary, because another user may just have started a recovery.
	conflictWithin = 5 * time.Second
)

// offHosts is the user's statement that hosts are switched off, and how they know.
type offHosts struct {
	names  []string
	reason string
}

// of returns the options for a workload that belongs to owner.
func (f offHosts) of(owner string, o api.RecoverOptions) api.RecoverOptions {
	if slices.Contains(f.names, owner) {
		o.Off, o.Reason = owner, f.reason
	}
	return o
}

// only returns the options for a recovery that concerns one host.
func (f offHosts) only(o api.RecoverOptions) api.RecoverOptions {
	if o.Reason = f.reason; len(f.names) > 0 {
		o.Off = f.names[0]
	}
	return o
}

// leaves reports whether a running workload is left alone: its host is not declared off, and no older point is
// requested.
func (f offHosts) leaves(w api.Workload, o api.RecoverOptions) bool {
	return runs(w.Status.State) && o.Point.IsZero() && !slices.Contains(f.names, w.Owner)
}

// know replaces the host names with the cluster's spelling. It keeps unknown names, because the host may have been
// removed.
func (f offHosts) know(ctx context.Context, c *cluster) {
	for i, text := range f.names {
		f.names[i] = c.HostName(ctx, text)
	}
}

// siteRun recovers a site, group by group.
type siteRun struct {
	*app
	cluster *cluster
	off     offHosts
	options api.RecoverOptions // of every workload, without Off
	slots   chan struct{}      // for recoveries

	mu      sync.Mutex
	from    api.Coordinator // the coordinator in use
	results render.Site
}

// recoverSite recovers the workloads of a site that are not running, and probes all of them.
func (a *app) recoverSite(ctx context.Context, c *cluster, groups []api.Group, off offHosts, o api.RecoverOptions) error {
	if _, _, err := c.toRecover(ctx, groups, off, o); err != nil { // an unknown name
		return err
	}
	s := &siteRun{app: a, cluster: c, off: off, options: o, slots: make(chan struct{}, recoverAtOnce), from: c.Coordinator}
	for _, g := range groups {
		for _, m := range g.Workloads {
			s.results = append(s.results, render.SiteResult{Group: g.Name, Workload: m.Workload, State: render.SiteWaiting})
		}
	}
	s.run(ctx, groups)
	if err := a.Conclude(s.results); err != nil {
		return err
	}
	left := len(s.results) - s.results.Count(render.SiteWorks)
	switch {
	case ctx.Err() != nil:
		return errs.New(errs.Failed, "interrupted: %d of %s do not work yet", left, render.Plural(len(s.results), "workload")).
			WithNext("repeat the command: it goes on where it stopped")
	case left > 0:
		return errs.New(errs.Failed, "%d of %s do not work", left, render.Plural(len(s.results), "workload")).
			WithNext("fix what failed, then repeat the command: it goes on where it stopped")
	}
	return nil
}

// run recovers the groups in order. A group is finished when all its workloads work, all have ended, or its time is up.
// Restores still in progress then continue, and run waits for them at the end.
func (s *siteRun) run(ctx context.Context, groups []api.Group) {
	var all sync.WaitGroup
	defer all.Wait()
	first, stopped := 0, ""
	for _, g := range groups {
		if stopped != "" || ctx.Err() != nil {
			for range g.Workloads {
				s.set(first, func(r *render.SiteResult) { r.Skip(stopped) })
				first++
			}
			continue
		}
		until := time.Now().Add(g.Limit())
		ended := make(chan bool, len(g.Workloads))
		for _, m := range g.Workloads {
			i := first
			all.Go(func() { ended <- s.bring(ctx, i, m, until) })
			first++
		}
		works, limit := true, time.After(g.Limit()+askFor) // allow a probe in flight to finish
		for range g.Workloads {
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
		if !works && g.OnFailure != api.GroupContinue && ctx.Err() == nil {
			stopped = g.Name
		}
	}
}

// bring recovers one workload if it is not running, and reports whether it works.
func (s *siteRun) bring(ctx context.Context, i int, m api.GroupMember, until time.Time) bool {
	began := time.Now()
	err := s.insist(ctx, i, m, until)
	s.set(i, func(r *render.SiteResult) {
		r.Waits, r.Took = "", time.Since(began)
		switch {
		case err == nil:
			r.State = render.SiteWorks
		case ctx.Err() != nil:
			r.State = render.SiteInterrupted
		default:
			r.State, r.Error, r.Next = render.SiteFailed, render.OneLine(err.Error()), errs.NextOf(err)
		}
	})
	return err == nil
}

// insist retries until a workload works, its group's time is up, or it fails permanently.
func (s *siteRun) insist(ctx context.Context, i int, m api.GroupMember, until time.Time) error {
	var contradicted time.Time
	for {
		w, err := s.coordinator().Workload(ctx, m.Workload)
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
		passing := kind == errs.Unavailable && !errors.Is(err, rpc.ErrUnknownCall) ||
			kind == errs.Conflict && time.Since(contradicted) < conflictWithin
		if err == nil || !passing || ctx.Err() != nil || time.Now().After(until) {
			return err
		}
		s.set(i, func(r *render.SiteResult) { r.Waits = render.OneLine(err.Error()) })
		wait.Sleep(ctx, tryAgain)
		if kind == errs.Unavailable {
			s.findLeader(ctx)
		}
	}
}

// start recovers a workload unless it runs.
func (s *siteRun) start(ctx context.Context, i int, w api.Workload, until time.Time) error {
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
	case s.off.leaves(w, s.options):
		s.set(i, func(r *render.SiteResult) {
			r.Host, r.Already, r.State = w.Owner, r.State == render.SiteWaiting, render.SiteAsked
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
	s.set(i, func(r *render.SiteResult) { r.State, r.Waits = render.SiteRecovering, "" })
	done, err := s.coordinator().Recover(ctx, w.Name, s.off.of(w.Owner, s.options))
	if err == nil {
		s.set(i, func(r *render.SiteResult) {
			r.Host, r.Point, r.Already = done.Workload.Owner, done.Recovery.Point, done.Already
		})
	}
	if err != nil && errs.KindOf(err) == errs.Refused && said == workload.Silent && !slices.Contains(s.off.names, w.Owner) {
		err = errs.New(errs.Refused, "%w", err).
			WithNext("switch %s off, or cut it off for good, and repeat the command with --off %[1]s --reason TEXT", w.Owner)
	}
	return err
}

// ask runs a workload's probes in turn, and repeats each until it passes. It makes at least one attempt.
func (s *siteRun) ask(ctx context.Context, i int, w api.Workload, m api.GroupMember, until time.Time) error {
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
		s.set(i, func(r *render.SiteResult) { r.State, r.Waits = render.SiteAsked, render.ProbesText(p.Probes) })
		for {
			report, err := s.coordinator().Probe(ctx, w.Name, p)
			switch {
			case errors.Is(err, rpc.ErrUnknownCall):
				return errs.New(errs.Refused, "the coordinators run an older release, which cannot ask %s whether it works", w.Name).
					WithNext("upgrade them")
			case err != nil:
				return err
			}
			if report.Error == "" {
				break
			}
			if now, err := s.coordinator().Workload(ctx, w.Name); err == nil && down(now.Status.State) {
				return errs.New(errs.Failed, "%s", report.Error).WithNext("%s", report.Next)
			}
			why := report.Error // names the time of this call, not that of the group
			if n := len(report.Probes); n > 0 {
				why = render.ProbeText(report.Probes[n-1].Probe) + " has not passed: " + report.Probes[n-1].Said
			}
			if time.Now().After(until) {
				return errs.New(errs.Failed, "%s", why).WithNext("%s", report.Next)
			}
			s.set(i, func(r *render.SiteResult) { r.Waits = render.OneLine(why) })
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

// coordinator returns the coordinator in use.
func (s *siteRun) coordinator() api.Coordinator {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.from
}

// findLeader looks for a coordinator that knows who leads.
func (s *siteRun) findLeader(ctx context.Context) {
	found, err := s.cluster.Finder.Find(ctx)
	if err != nil { // there is no leader yet
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.from = found
}

func (s *siteRun) result(i int) render.SiteResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.results[i]
}

// set changes a result and shows the change.
func (s *siteRun) set(i int, change func(*render.SiteResult)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.results[i]
	change(&s.results[i])
	if s.results[i] != was {
		_ = s.Update(render.SiteProgress{Last: s.results[i], All: s.results}) // a reader that has gone does not end the recovery
	}
}
