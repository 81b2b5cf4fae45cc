package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// ruin is a cluster whose workloads were lost with alpha. A recovery of each takes a while, and then it runs on beta.
type ruin struct {
	api.Coordinator
	takes map[string]time.Duration
	fails map[string][]error // of recoveries, one after the other
	exits string             // a workload that does not live long
	stops string             // one that was stopped, and not lost

	mu    sync.Mutex
	on    map[string]string // the host that each runs on
	began []string          // recoveries
}

func (r *ruin) Cluster(context.Context) (api.ClusterStatus, error) {
	return api.ClusterStatus{Leader: "ceres"}, nil
}

func (r *ruin) Workload(_ context.Context, name string) (api.Workload, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := api.Workload{Name: name, Owner: "alpha", Status: workload.Status{State: workload.Silent}}
	if r.on[name] != "" {
		w.Owner, w.Status.State = r.on[name], workload.Running
	}
	if name == r.exits && r.on[name] != "" {
		w.Status.State = workload.Exited
	}
	if name == r.stops {
		w.Owner, w.Status.State = "beta", workload.Stopped
	}
	return w, nil
}

func (r *ruin) Workloads(ctx context.Context) (all []api.Workload, err error) {
	for _, name := range []string{"db", "web", "mail"} {
		w, _ := r.Workload(ctx, name)
		all = append(all, w)
	}
	return all, nil
}

func (r *ruin) Recover(ctx context.Context, name string, o api.RecoverOptions) (out api.Recovered, err error) {
	r.mu.Lock()
	r.began = append(r.began, name)
	if fails := r.fails[name]; len(fails) > 0 {
		r.fails[name], err = fails[1:], fails[0]
	}
	r.mu.Unlock()
	if err != nil {
		return out, err
	}
	if o.Off != "alpha" || o.Reason != "fire" {
		return out, errs.New(errs.Refused, "%s may still run on alpha", name)
	}
	select {
	case <-time.After(r.takes[name]):
	case <-ctx.Done():
		return out, ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.on[name] = "beta"
	return api.Recovered{Workload: api.Workload{Name: name, Owner: "beta"}}, nil
}

func (r *ruin) Probe(_ context.Context, name string, _ api.Probing) (report workerapi.ProbeReport, err error) {
	if name == r.exits {
		report.Error = name + " does not answer"
	}
	return report, nil
}

// recoverSite recovers db, then web, then mail. It returns how each did, and how long it took.
func (r *ruin) recoverSite(t *testing.T, onFailure string) (said map[string]string, took time.Duration) {
	t.Helper()
	r.on = map[string]string{}
	var out bytes.Buffer
	a := &app{Printer: &render.TextPrinter{Out: &out, Err: &out}}
	c := clusterOf(r, r)
	var groups []api.Group
	for _, name := range []string{"db", "web", "mail"} {
		member := api.GroupMember{Workload: name}
		groups = append(groups, api.Group{Name: "of-" + name, Workloads: []api.GroupMember{member}, Within: time.Minute, OnFailure: onFailure})
	}
	began := time.Now()
	err := a.recoverSite(t.Context(), c, groups, offHosts{names: []string{"alpha"}, reason: "fire"}, api.RecoverOptions{})
	said = map[string]string{"": fmt.Sprint(err)}
	_, report, _ := strings.Cut(out.String(), "GROUP ")
	for line := range strings.Lines(report) {
		if words := strings.Fields(line); len(words) > 3 && strings.HasPrefix(words[0], "of-") {
			said[words[1]] = words[2]
		}
	}
	t.Log(out.String())
	return said, time.Since(began)
}

// A ruin has no calls for sites, like a leader of an older release, so the command runs the recovery itself.
func TestASiteComesUpInOrder(t *testing.T) {
	minutes := func(n int) map[string]time.Duration {
		return map[string]time.Duration{"db": time.Duration(n) * time.Minute}
	}
	gone := errs.New(errs.Unavailable, "ceres no longer leads")
	for what, c := range map[string]struct {
		site      *ruin
		onFailure string
		says      map[string]string
		began     string
		took      time.Duration // at least
	}{
		"all is well": {&ruin{takes: map[string]time.Duration{"db": 30 * time.Second}}, "",
			map[string]string{"db": "works", "web": "works", "mail": "works", "": "<nil>"}, "db web mail", 30 * time.Second},
		"one needs longer than its group has": {&ruin{takes: minutes(3)}, "",
			map[string]string{"db": "works", "web": "not", "mail": "not"}, "db", 3 * time.Minute},
		"the next group does not wait for it": {&ruin{takes: minutes(3)}, api.GroupContinue,
			map[string]string{"db": "works", "web": "works", "mail": "works", "": "<nil>"}, "db web mail", 3 * time.Minute},
		"one cannot be recovered": {&ruin{fails: map[string][]error{"web": {errs.New(errs.NotFound, "no points")}}}, "",
			map[string]string{"db": "works", "web": "failed", "mail": "not"}, "db web", 0},
		"the leader changes": {&ruin{fails: map[string][]error{"web": {gone, gone}}}, "",
			map[string]string{"db": "works", "web": "works", "mail": "works"}, "db web web web mail", 0},
		"somebody else recovers it": {&ruin{fails: map[string][]error{"db": {errs.New(errs.Conflict, "it is just being started")}}}, "",
			map[string]string{"db": "works", "web": "works", "mail": "works"}, "db db web mail", 0},
		"one was stopped": {&ruin{stops: "web"}, "",
			map[string]string{"db": "works", "web": "failed", "mail": "not"}, "db", 0},
		"one does not live long": {&ruin{exits: "db"}, "",
			map[string]string{"db": "failed", "web": "not", "mail": "not"}, "db", 0},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				said, took := c.site.recoverSite(t, c.onFailure)
				for name, want := range c.says {
					if said[name] != want {
						t.Errorf("%q: %s, not %s", name, said[name], want)
					}
				}
				if began := strings.Join(c.site.began, " "); began != c.began {
					t.Errorf("recovered were %s, not %s", began, c.began)
				}
				if took < c.took || took > c.took+time.Minute {
					t.Errorf("it took %s, not %s", took, c.took)
				}
			})
		})
	}
}

// siteLeader is a leader that reports some results of a site's recovery, and then does something else.
type siteLeader struct {
	ruin
	says      []api.SiteResult
	then      func(context.Context) error
	stopFails error
	stopped   bool
}

func (l *siteLeader) RecoverSite(ctx context.Context, _ api.SiteRequest, f func(api.SiteResult) error) error {
	for _, r := range l.says {
		if err := f(r); err != nil {
			return err
		}
	}
	return l.then(ctx)
}

func (l *siteLeader) StopSite(context.Context, api.SiteRequest) error {
	l.stopped = true
	return l.stopFails
}

// followSite recovers db and then web through two leaders, and returns the output with single spaces.
func followSite(ctx context.Context, first, next *siteLeader) (string, error) {
	var out bytes.Buffer
	a := &app{Printer: &render.TextPrinter{Out: &out, Err: &out}}
	stages := []api.Group{{Name: "1", Workloads: []api.GroupMember{{Workload: "db"}}}, {Name: "2", Workloads: []api.GroupMember{{Workload: "web"}}}}
	err := a.recoverSite(ctx, clusterOf(first, next), stages, offHosts{}, api.RecoverOptions{})
	return strings.Join(strings.Fields(out.String()), " "), err
}

var dbWorks = api.SiteResult{Group: "1", Workload: "db", State: api.SiteWorks, Host: "beta"}

func TestTheRecoveryOfASiteIsContinuedOnANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		found := dbWorks
		found.Already = true
		first := &siteLeader{says: []api.SiteResult{dbWorks}, then: func(context.Context) error { return errs.New(errs.Unavailable, "deposed") }}
		next := &siteLeader{
			says: []api.SiteResult{found, {Group: "2", Workload: "web", State: api.SiteWorks, Host: "beta"}},
			then: func(context.Context) error { return nil },
		}
		if out, err := followSite(t.Context(), first, next); err != nil || !strings.Contains(out, "1 db works beta - - 2 web works beta") {
			t.Errorf("%v: %s", err, out)
		}
	})
}

func TestOnlyCtrlCStopsTheRecoveryOfASite(t *testing.T) {
	for _, c := range []struct {
		signal    syscall.Signal
		stopFails error
		stopped   bool
		says      string
	}{
		{syscall.SIGINT, nil, true, "interrupted: 1 of 2 services do not work yet"},
		{syscall.SIGINT, errors.New("no answer"), true, "may go on"},
		{syscall.SIGTERM, nil, false, "the leader goes on"},
	} {
		ctx, stop := interruptible(t.Context())
		leader := &siteLeader{says: []api.SiteResult{dbWorks}, stopFails: c.stopFails, then: func(ctx context.Context) error {
			if err := syscall.Kill(os.Getpid(), c.signal); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		}}
		out, err := followSite(ctx, leader, leader)
		stop()
		if leader.stopped != c.stopped || !strings.Contains(fmt.Sprint(err), c.says) || errs.NextOf(err) == "" {
			t.Errorf("%s: stopped %t, %v: %s", c.signal, leader.stopped, err, out)
		}
	}
}

func TestAnAdvisedRecoveryKeepsAlone(t *testing.T) {
	refusal := errs.New(errs.Refused, "its newest point is damaged").WithNext("drover recover db --point 12:00")
	for alone, want := range map[bool]string{false: "drover recover db --point 12:00", true: "drover recover db --alone --point 12:00"} {
		if err := keepAlone(refusal, "db", alone); errs.NextOf(err) != want || err.Error() != refusal.Error() || errs.KindOf(err) != errs.Refused {
			t.Errorf("%v → %s", err, errs.NextOf(err))
		}
	}
}
