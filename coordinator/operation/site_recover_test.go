package operation

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// ruin is a cluster whose workloads were lost with alpha. A recovery of each takes a while, and then it runs on beta.
type ruin struct {
	takes map[string]time.Duration
	fails map[string][]error // of recoveries, one after the other
	exits string             // a workload that does not live long
	stops string             // one that was stopped, and not lost

	mu    sync.Mutex
	on    map[string]string // the host that each runs on
	began []string          // recoveries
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

func (r *ruin) Probe(_ context.Context, name string, p api.Probing) (report workerapi.ProbeReport, err error) {
	if name == r.exits {
		report.Error = name + " does not answer"
	}
	for _, probe := range p.Probes { // nothing listens
		report.Error = "it has not passed"
		report.Probes = append(report.Probes, workerapi.ProbeResult{Probe: probe, Said: "connection refused"})
	}
	return report, nil
}

// recoverSite recovers db, then web, then mail. It returns the last result of each, and how long it took.
func (r *ruin) recoverSite(t *testing.T, off, onFailure string) (results map[string]api.SiteResult, took time.Duration) {
	r.on = map[string]string{}
	req := api.SiteRequest{Off: []string{off}, Reason: "fire"}
	for _, name := range []string{"db", "web", "mail"} {
		member := api.GroupMember{Workload: name}
		req.Groups = append(req.Groups, api.Group{Name: "of-" + name, Workloads: []api.GroupMember{member}, Within: time.Minute, OnFailure: onFailure})
	}
	var mu sync.Mutex
	results = map[string]api.SiteResult{}
	began := time.Now()
	RecoverSite(t.Context(), req, r, func(result api.SiteResult) {
		mu.Lock()
		defer mu.Unlock()
		results[result.Workload] = result
	})
	return results, time.Since(began)
}

func TestASiteWhoseHostMayStillRunSaysHowToDeclareItOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results, _ := new(ruin).recoverSite(t, "gamma", "")
		if db := results["db"]; db.State != api.SiteFailed || !strings.Contains(db.Next, "--off alpha --reason TEXT") {
			t.Errorf("got %+v", db)
		}
	})
}

func TestAServiceThatRunsAlreadyFailsIfItsProbeNeverPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := api.GroupMember{Workload: "web", Probes: []workerapi.Probe{{TCP: "1"}}}
		req := api.SiteRequest{Groups: []api.Group{{Name: "1", Workloads: []api.GroupMember{web}, Within: time.Minute}}}
		var last api.SiteResult
		RecoverSite(t.Context(), req, &ruin{on: map[string]string{"web": "beta"}}, func(r api.SiteResult) { last = r })
		if last.State != api.SiteFailed || !last.Already || last.Error != "tcp 1 has not passed: connection refused" {
			t.Errorf("got %+v", last)
		}
	})
}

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
			map[string]string{"db": api.SiteWorks, "web": api.SiteWorks, "mail": api.SiteWorks}, "db web mail", 30 * time.Second},
		"one needs longer than its group has": {&ruin{takes: minutes(3)}, "",
			map[string]string{"db": api.SiteWorks, "web": api.SiteSkipped, "mail": api.SiteSkipped}, "db", 3 * time.Minute},
		"the next group does not wait for it": {&ruin{takes: minutes(3)}, api.GroupContinue,
			map[string]string{"db": api.SiteWorks, "web": api.SiteWorks, "mail": api.SiteWorks}, "db web mail", 3 * time.Minute},
		"one cannot be recovered": {&ruin{fails: map[string][]error{"web": {errs.New(errs.NotFound, "no points")}}}, "",
			map[string]string{"db": api.SiteWorks, "web": api.SiteFailed, "mail": api.SiteSkipped}, "db web", 0},
		"the leader changes": {&ruin{fails: map[string][]error{"web": {gone, gone}}}, "",
			map[string]string{"db": api.SiteWorks, "web": api.SiteWorks, "mail": api.SiteWorks}, "db web web web mail", 0},
		"somebody else recovers it": {&ruin{fails: map[string][]error{"db": {errs.New(errs.Conflict, "it is just being started")}}}, "",
			map[string]string{"db": api.SiteWorks, "web": api.SiteWorks, "mail": api.SiteWorks}, "db db web mail", 0},
		"one was stopped": {&ruin{stops: "web"}, "",
			map[string]string{"db": api.SiteWorks, "web": api.SiteFailed, "mail": api.SiteSkipped}, "db", 0},
		"one does not live long": {&ruin{exits: "db"}, "",
			map[string]string{"db": api.SiteFailed, "web": api.SiteSkipped, "mail": api.SiteSkipped}, "db", 0},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				said, took := c.site.recoverSite(t, "alpha", c.onFailure)
				for name, want := range c.says {
					if said[name].State != want {
						t.Errorf("%q: %s, not %s", name, said[name].State, want)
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
