package coordinator

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// localItems returns the host's items with the fates that its decisions give them. The world is locked.
func (h *fakeWorker) localItems() []workerapi.LocalItem {
	items := slices.Clone(h.local)
	for i, item := range items {
		switch {
		case item.Kind != workerapi.LocalFile:
		case slices.Contains(h.decisions.Stay, item.Name):
			items[i].Fate = workerapi.Left
		case slices.Contains(h.decisions.Take, item.Name):
			items[i].Fate = workerapi.Unclaimed
		}
	}
	return items
}

func (h *fakeWorker) undecided() (paths []string) {
	for _, item := range h.localItems() {
		if item.Fate == workerapi.Undecided {
			paths = append(paths, item.Name)
		}
	}
	return paths
}

func (h *fakeWorker) LocalState(_ context.Context, q workerapi.LocalQuery) (workerapi.LocalState, error) {
	return call(h, "LocalState", func() (workerapi.LocalState, error) {
		isOther := func(item workerapi.LocalItem) bool { return len(q.Paths) > 0 && !slices.Contains(q.Paths, item.Name) }
		return workerapi.LocalState{Host: h.name, Items: slices.DeleteFunc(h.localItems(), isOther)}, nil
	})
}

func (h *fakeWorker) DecideLocal(_ context.Context, d workerapi.LocalDecisions) error {
	_, err := call(h, "DecideLocal", func() (int, error) {
		h.decisions = d
		return 0, nil
	})
	return err
}

func localFile(path string, fate workerapi.Fate, sum string, earlier ...string) workerapi.LocalItem {
	return workerapi.LocalItem{Kind: workerapi.LocalFile, Name: path, Fate: fate, Sum: sum, Earlier: earlier, Bytes: 1000}
}

// changeHost runs f on a fake host with the world locked.
func (c *cluster) changeHost(host string, f func(*fakeWorker)) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	f(c.world.hosts[host])
}

func (c *cluster) putLocal(host string, items ...workerapi.LocalItem) {
	c.changeHost(host, func(h *fakeWorker) { h.local = items })
}

func (c *cluster) decisionsOn(host string) (d workerapi.LocalDecisions) {
	c.changeHost(host, func(h *fakeWorker) { d = h.decisions })
	return d
}

func (c *cluster) decide(host string, change api.DecisionChange) workerapi.LocalDecisions {
	c.t.Helper()
	return must(c.any().Decide(c.t.Context(), host, change))(c.t)
}

func (c *cluster) silence(host string) {
	c.t.Helper()
	c.changeHost(host, func(h *fakeWorker) { h.quiet = true })
	c.waitLong(host+" is silent", func() bool { return c.leader().lead.Load().fleet.Silent(host, time.Now()) })
}

func TestAWorkerHasItsDecisionsWhateverHappensToIt(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.withHosts("alpha")
		c.decide("alpha", api.DecisionChange{Stay: []string{"/b", "/a", "/c"}})
		got := c.decide("alpha", api.DecisionChange{Take: []string{"/a"}, Forget: []string{"/c"}})
		want := workerapi.LocalDecisions{Stay: []string{"/b"}, Take: []string{"/a"}}
		if has := c.decisionsOn("alpha"); !cmp.Equal(got, want) || !cmp.Equal(has, want) {
			t.Fatalf("the call has returned %v, and the worker has %v", got, has)
		}
		hasThem := func() bool { return cmp.Equal(c.decisionsOn("alpha"), want) }

		c.kill(c.leader())
		c.changeHost("alpha", func(h *fakeWorker) { h.decisions = workerapi.LocalDecisions{} })
		c.waitLong("the next leader gives them to a worker that has lost its state", hasThem)

		c.silence("alpha")
		_, err := c.any().Decide(t.Context(), "alpha", api.DecisionChange{Forget: []string{"/a"}})
		wantKind(t, "a decision for a silent host", err, errs.Unavailable)
		want.Take = nil
		c.changeHost("alpha", func(h *fakeWorker) { h.quiet = false })
		c.waitLong("a worker that was away gets them", hasThem)
	})
}

func TestDecisionsThatCannotBeMeantAreRefused(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha")
		var tooMany []string
		for i := range 200 {
			tooMany = append(tooMany, "/"+strings.Repeat("x", 3000+i))
		}
		for what, bad := range map[string]struct {
			change api.DecisionChange
			kind   errs.Kind
		}{
			"a relative path":  {api.DecisionChange{Stay: []string{"uploads"}}, errs.NotFound},
			"a name to take":   {api.DecisionChange{Take: []string{"bob"}}, errs.Invalid},
			"a detour":         {api.DecisionChange{Stay: []string{"/srv/../etc"}}, errs.Invalid},
			"the whole host":   {api.DecisionChange{Stay: []string{"/"}}, errs.Invalid},
			"both ways":        {api.DecisionChange{Stay: []string{"/a"}, Take: []string{"/a"}}, errs.Invalid},
			"too many to send": {api.DecisionChange{Stay: tooMany}, errs.Invalid},
		} {
			_, err := c.any().Decide(t.Context(), "alpha", bad.change)
			wantKind(t, what, err, bad.kind)
		}
		if got := c.decide("alpha", api.DecisionChange{}); len(got.Stay)+len(got.Take) > 0 {
			t.Errorf("it has recorded %v", got)
		}
	})
}

func TestAHostIsNotRemovedWithTheOnlyCopyOfAnything(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta", "gamma")
		bob := workerapi.LocalItem{Kind: workerapi.LocalAccount, Name: "bob", Fate: workerapi.Unclaimed, Sum: "1"}
		c.putLocal("alpha", bob, localFile("/opt/mine", workerapi.Unclaimed, "1"), localFile("/srv/both", workerapi.Unclaimed, "1"))
		c.putLocal("gamma", localFile("/srv/both", workerapi.Unclaimed, "2", "1"))
		refused := func(named ...string) {
			t.Helper()
			_, err := c.any().RemoveHost(t.Context(), "alpha", api.RemoveHostOptions{})
			if !errs.Has(err, errs.OnlyCopy) {
				t.Fatalf("the removal ends with: %v", err)
			}
			for _, name := range []string{"bob", "/opt/mine", "/srv/both"} {
				if strings.Contains(err.Error(), name) != slices.Contains(named, name) {
					t.Errorf("it should name only %q: %v", named, err)
				}
			}
		}
		refused("bob", "/opt/mine")
		c.decide("alpha", api.DecisionChange{Stay: []string{"bob"}, Take: []string{"/opt/mine"}})
		refused("/opt/mine")
		c.decide("alpha", api.DecisionChange{Stay: []string{"/opt/mine"}})

		t.Log("a silent host's copy does not count")
		c.silence("gamma")
		refused("/srv/both")
		_, err := c.any().RemoveHost(t.Context(), "gamma", api.RemoveHostOptions{})
		if wantKind(t, "the removal of a host that cannot tell", err, errs.Conflict); !strings.Contains(errs.NextOf(err), "--off") {
			t.Errorf("its advice is: %s", errs.NextOf(err))
		}

		c.putLocal("beta", localFile("/srv/both", workerapi.Follows, "1"))
		if removal := must(c.any().RemoveHost(t.Context(), "alpha", api.RemoveHostOptions{}))(t); removal.Local.Left.Items != 2 {
			t.Errorf("the removal has found %+v", removal.Local)
		}
	})
}

func TestOfTwoHostsWithTheOnlyCopiesOneStays(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		var removals sync.WaitGroup
		for _, host := range []string{"alpha", "beta"} {
			c.putLocal(host, localFile("/srv/both", workerapi.Unclaimed, "1"))
		}
		for _, host := range []string{"alpha", "beta"} {
			calls := c.any()
			removals.Go(func() { calls.RemoveHost(t.Context(), host, api.RemoveHostOptions{}) })
		}
		removals.Wait()
		if left := must(c.any().Hosts(t.Context()))(t); len(left) != 1 {
			t.Errorf("%d hosts are left", len(left))
		}
	})
}

func TestAHostOfTheLastReleaseCannotSayThatItMayBeRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClusterOf(t, 1, protocol.Previous)
		defer c.close()
		c.addHost("alpha")
		c.changeHost("alpha", func(h *fakeWorker) { h.protocol = protocol.Previous })
		c.waitLong("the leader knows", func() bool { return c.leader().lead.Load().fleet.LastFacts("alpha").Format == protocol.Previous })
		_, err := c.any().RemoveHost(t.Context(), "alpha", api.RemoveHostOptions{})
		wantKind(t, "its removal", err, errs.Conflict)
		_, err = c.any().Decide(t.Context(), "alpha", api.DecisionChange{Stay: []string{"/a"}})
		wantKind(t, "a decision", err, errs.Conflict)
		if removal := must(c.any().RemoveHost(t.Context(), "alpha", api.RemoveHostOptions{Force: true}))(t); removal.Local != nil {
			t.Errorf("a forced removal claims to have found %+v", removal.Local)
		}
	})
}

func TestHealthWarnsOfDataThatRestorePointsLack(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.putLocal("alpha", localFile("/srv/media", workerapi.Undecided, "1"))
		c.run("redis", "alpha")
		warns := func() bool {
			checks := must(c.any().Health(t.Context()))(t).Checks
			return slices.ContainsFunc(checks, func(k api.Check) bool { return k.Code == reason.DataUndecided && k.Severity == api.HealthWarning })
		}
		c.waitLong("the leader knows", func() bool { return len(c.leader().lead.Load().fleet.LastFacts("alpha").Undecided) > 0 })
		if warns() {
			t.Error("it warns, and nothing is protected")
		}
		c.protect(everyMinute())
		c.waitLong("it warns", warns)
		c.decide("alpha", api.DecisionChange{Take: []string{"/srv/media"}})
		c.waitLong("it warns no more", func() bool { return !warns() })
	})
}
