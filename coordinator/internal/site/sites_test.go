package site

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// slow is a cluster in which recovering a workload takes a minute.
type slow struct {
	mu        sync.Mutex
	recovered []string
}

func (c *slow) Workload(_ context.Context, name string) (api.Workload, error) {
	return api.Workload{Name: name, Status: workload.Status{State: workload.Lost}}, nil
}

func (c *slow) Recover(ctx context.Context, name string, _ api.RecoverOptions) (api.Recovered, error) {
	if !wait.Sleep(ctx, time.Minute) {
		return api.Recovered{}, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recovered = append(c.recovered, name)
	return api.Recovered{Workload: api.Workload{Owner: "beta"}}, nil
}

func (c *slow) Probe(context.Context, string, api.Probing) (workerapi.ProbeReport, error) {
	return workerapi.ProbeReport{}, nil
}

// stages returns a site with one stage for each workload.
func stages(names ...string) (req api.SiteRequest) {
	for _, name := range names {
		req.Groups = append(req.Groups, api.Group{Name: name, Workloads: []api.GroupMember{{Workload: name}}})
	}
	return req
}

// last follows a recovery, and returns the last state of each workload.
func last(ctx context.Context, s *Sites, req api.SiteRequest) (string, error) {
	states := map[string]string{}
	err := s.RecoverSite(ctx, req, func(r api.SiteResult) error { states[r.Workload] = r.State; return nil })
	return fmt.Sprint(states), err
}

func TestARepeatedRequestFollowsTheRecoveryUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slow{}
		s, req := New(t.Context(), c), stages("db", "web")
		req.Off, req.Reason = []string{"alpha", "beta"}, "fire"
		short, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		if got, err := last(short, s, req); err == nil || got != "map[db:works web:recovering]" {
			t.Errorf("the first caller: %s, %v", got, err)
		}
		req.Off, req.Reason = []string{"beta", "alpha"}, "the fire"
		if got, err := last(t.Context(), s, req); err != nil || got != "map[db:works web:works]" {
			t.Errorf("the second caller: %s, %v", got, err)
		}
		if !slices.Equal(c.recovered, []string{"db", "web"}) {
			t.Errorf("recovered were %v", c.recovered)
		}
	})
}

func TestFollowersLearnOfAStopAndOfTheEndOfTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lead, depose := context.WithCancel(t.Context())
		s, req := New(lead, &slow{}), stages("db", "web")
		time.AfterFunc(time.Second, func() { s.StopSite(lead, req) })
		if got, err := last(t.Context(), s, req); err != nil || got != "map[db:interrupted web:interrupted]" {
			t.Errorf("stopped: %s, %v", got, err)
		}
		time.AfterFunc(time.Second, depose)
		for _, want := range []string{"map[db:recovering]", "map[]"} { // during the term's end, and after it
			if got, err := last(t.Context(), s, req); errs.KindOf(err) != errs.Unavailable || got != want {
				t.Errorf("deposed: %s, %v", got, err)
			}
			s.Run(lead)
		}
	})
}

func TestAFollowerThatDoesNotReadHoldsNothingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for i := range api.MaxDrilled {
			names = append(names, fmt.Sprint("w", i))
		}
		c, stuck := &slow{}, true
		err := New(t.Context(), c).RecoverSite(t.Context(), stages(names...), func(api.SiteResult) error {
			if stuck {
				wait.Sleep(t.Context(), 48*time.Hour)
			}
			stuck = false
			return nil
		})
		c.mu.Lock()
		defer c.mu.Unlock()
		if errs.KindOf(err) != errs.Unavailable || len(c.recovered) != len(names) {
			t.Errorf("%d of %d were recovered, and the follower was told %v", len(c.recovered), len(names), err)
		}
	})
}

func TestAStageThatFailsStopsTheLaterOnesUnlessItSaysToGoOn(t *testing.T) {
	for onFailure, want := range map[string]string{"": "0 1 skip 2 after b", api.GroupContinue: "0 1 2"} {
		site := stages("a", "b", "c").Groups
		site[1].OnFailure = onFailure
		var got []string
		InOrder(t.Context(), site, func(first int, stage api.Group) bool {
			got = append(got, fmt.Sprint(first))
			return stage.Name != "b"
		}, func(i int, failed string) { got = append(got, fmt.Sprint("skip ", i, " after ", failed)) })
		if strings.Join(got, " ") != want {
			t.Errorf("on_failure %q: %v, want %s", onFailure, got, want)
		}
	}
}
