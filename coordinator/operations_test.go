package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// operable is a fake worker with the calls that operations need besides.
type operable struct{ *fakeWorker }

func (h operable) StartAgain(_ context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return call(h.fakeWorker, "StartAgain", func() (workload.Status, error) {
		h.trees[name].epoch, h.trees[name].state = epoch, workload.Running
		h.world.run(name, h.name)
		return h.status(name), nil
	})
}

func (h operable) Restart(_ context.Context, name string, _ time.Duration) (workload.Status, error) {
	return call(h.fakeWorker, "Restart", func() (workload.Status, error) {
		h.world.run(name, h.name)
		return h.status(name), nil
	})
}

func (h operable) Release(_ context.Context, name string, _ migration.Epoch) error {
	_, err := call(h.fakeWorker, "Release", func() (bool, error) {
		delete(h.trees, name)
		return true, nil
	})
	return err
}

func (h operable) Needs(context.Context, string) (workerapi.Needs, error) {
	return workerapi.Needs{}, nil
}

func (h operable) HostNeeds(context.Context) (workerapi.HostNeeds, error) {
	return workerapi.HostNeeds{}, nil
}

func (h operable) Prepare(_ context.Context, _ workerapi.PrepareOrder, send func(workerapi.PrepareReport) error) error {
	report, err := call(h.fakeWorker, "Prepare", func() (workerapi.PrepareReport, error) { return workerapi.PrepareReport{}, nil })
	if err != nil {
		return err
	}
	return send(report)
}

// shop has the members of the set shop, in the order in which they start.
var shop = []string{"db", "app", "cache"}

func adoptShop() api.OperationRequest {
	req := api.OperationRequest{Verb: api.VerbAdopt}
	for i, name := range shop {
		spec := workload.Spec{Name: name, Kind: workload.Adopt, Find: workload.Find{Unit: name + ".service"}}
		run := api.RunRequest{Spec: spec, Host: "alpha", Labels: labels.Set{api.SetLabel: "shop"}, Rank: i + 1}
		req.Adopt.Services = append(req.Adopt.Services, api.Adoptee{RunRequest: run})
	}
	return req
}

func onShop(verb api.Verb) api.OperationRequest {
	req := api.OperationRequest{Verb: verb, Target: "set/shop"}
	if verb == api.VerbProtect {
		req.Protect.Settings = everyMinute()
	}
	return req
}

// withShop makes the hosts alpha and beta, and carries some operations out.
func (c *cluster) withShop(before ...api.OperationRequest) {
	c.t.Helper()
	c.world.serve = func(h *fakeWorker) workerapi.Calls { return operable{h} }
	c.world.started = map[string]time.Time{}
	c.addHost("alpha")
	c.addHost("beta")
	c.waitFor("the level has risen", func() bool { return c.leader().node.Level() == protocol.Current })
	for _, req := range before {
		if o := c.await(c.submit(req)); o.State != api.OperationDone {
			c.t.Fatalf("%s: %+v", req.Verb, o.Failure)
		}
	}
	time.Sleep(time.Second) //nolint:forbidigo // in a bubble, so that later trees have later times
}

// makeProject marks the shop as a compose project.
func (c *cluster) makeProject() {
	c.t.Helper()
	if err := c.any().Label(c.t.Context(), api.LabelRequest{Workloads: shop, Set: labels.Set{api.ProjectLabel: "shop"}}); err != nil {
		c.t.Fatal(err)
	}
}

// submit submits a request, as a client that is lost right afterwards.
func (c *cluster) submit(req api.OperationRequest) (id string) {
	c.t.Helper()
	ctx, lose := context.WithCancel(c.t.Context())
	defer lose()
	return must(c.any().Submit(ctx, req))(c.t).ID
}

// await returns an operation when it has ended.
func (c *cluster) await(id string) (o api.Operation) {
	c.t.Helper()
	c.waitLong("the operation has ended", func() bool {
		var err error
		o, err = c.any().Operation(c.t.Context(), id)
		return err == nil && o.HasEnded()
	})
	return o
}

// holdAt holds the next such call of a host up, before or after it acts. reached waits for that, and goOn then breaks it.
func (c *cluster) holdAt(host, call string, after bool) (reached, goOn func()) {
	arrived, released := make(chan struct{}), make(chan struct{})
	c.world.fail(fault{host: host, call: call, after: after, then: func() {
		close(arrived)
		<-released
	}})
	reached = func() {
		select {
		case <-arrived:
		case <-time.After(2 * time.Minute):
			c.t.Fatalf("%s gets no call of %s: %+v", host, call, must(c.any().Operations(c.t.Context()))(c.t)[0].Failure)
		}
	}
	return reached, func() { close(released) }
}

// starts returns how often a tree of a workload has begun to run.
func (w *world) starts(name string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(w.history), func(line string) bool { return !strings.HasPrefix(line, "run "+name+" ") }))
}

func TestTheNextLeaderCompletesEachKindOfOperation(t *testing.T) {
	adopted, protected := []api.OperationRequest{adoptShop()}, []api.OperationRequest{adoptShop(), onShop(api.VerbProtect)}
	protectDB := api.OperationRequest{Verb: api.VerbProtect, Target: "db", Protect: api.ProtectRequest{Settings: everyMinute(), Alone: true}}
	burn := func(c *cluster) { c.burns(c.world.hosts["alpha"]) }
	off := api.RecoverOptions{Off: "alpha", Reason: "fire"}
	site := &api.SiteRequest{Off: []string{"alpha"}, Reason: "fire", Groups: []api.Group{{Name: "all", Workloads: []api.GroupMember{{Workload: "db"}}}}}
	runs := func(host string, starts int) func(*cluster, string) bool {
		return func(c *cluster, name string) bool {
			w, err := c.any().Workload(c.t.Context(), name)
			return err == nil && w.Status.State == workload.Running && w.Owner == host && c.world.runsOn(name) == host && c.world.starts(name) == starts
		}
	}
	for name, tc := range map[string]struct {
		before     []api.OperationRequest
		happens    func(*cluster)
		req        api.OperationRequest
		host, call string // at which the leader dies
		holds      func(c *cluster, member string) bool
	}{
		"adopt":   {nil, nil, adoptShop(), "alpha", "Start", runs("alpha", 1)},
		"prepare": {adopted, nil, api.OperationRequest{Verb: api.VerbPrepare, Target: "beta"}, "beta", "Prepare", runs("alpha", 1)},
		"start":   {[]api.OperationRequest{adoptShop(), onShop(api.VerbStop)}, nil, onShop(api.VerbStart), "alpha", "StartAgain", runs("alpha", 2)},
		"stop": {adopted, nil, onShop(api.VerbStop), "alpha", "Stop", func(c *cluster, name string) bool {
			return c.world.runsOn(name) == ""
		}},
		"restart":                     {adopted, nil, onShop(api.VerbRestart), "alpha", "Restart", runs("alpha", 2)},
		"restart a project, stopping": {adopted, (*cluster).makeProject, onShop(api.VerbRestart), "alpha", "Stop", runs("alpha", 2)},
		"restart a project, starting": {adopted, (*cluster).makeProject, onShop(api.VerbRestart), "alpha", "StartAgain", runs("alpha", 2)},
		"protect": {adopted, nil, onShop(api.VerbProtect), "alpha", "Protect", func(c *cluster, name string) bool {
			w := must(c.any().Workload(c.t.Context(), name))(c.t)
			return w.HasPoint() && len(w.Protection.With) == len(shop)-1
		}},
		"drill":          {[]api.OperationRequest{adoptShop(), protectDB}, nil, api.OperationRequest{Verb: api.VerbDrill, Target: "db"}, "beta", "Drill", runs("alpha", 1)},
		"recover a set":  {protected, burn, api.OperationRequest{Verb: api.VerbRecover, Target: "shop", Recover: off}, "beta", "Restore", nil},
		"recover a host": {protected, burn, api.OperationRequest{Verb: api.VerbRecover, Workloads: shop, Recover: off}, "beta", "Restore", nil},
		"recover a site": {protected, burn, api.OperationRequest{Verb: api.VerbRecover, Site: site}, "beta", "Restore", nil},
		"release": {adopted, nil, onShop(api.VerbRelease), "alpha", "Release", func(c *cluster, name string) bool {
			_, err := c.any().Workload(c.t.Context(), name)
			return errs.KindOf(err) == errs.NotFound && c.world.runsOn(name) == "alpha"
		}},
	} {
		if tc.holds == nil {
			tc.holds = func(c *cluster, name string) bool { return c.world.runsOn(name) == "beta" }
		}
		for _, after := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, the host has acted: %t", name, after), func(t *testing.T) {
				inBubble(t, 3, func(t *testing.T, c *cluster) {
					c.withShop(tc.before...)
					if tc.happens != nil {
						tc.happens(c)
					}
					reached, goOn := c.holdAt(tc.host, tc.call, after)
					id := c.submit(tc.req)
					reached()
					if tc.req.Verb != api.VerbRestart && tc.req.Verb != api.VerbProtect && c.submit(tc.req) != id {
						t.Error("an equal request has not joined it")
					}
					c.kill(c.leader())
					goOn()
					if o := c.await(id); o.State != api.OperationDone || o.Continued != 1 {
						t.Fatalf("it is %s under %d later leaders: %+v", o.State, o.Continued, o.Failure)
					}
					for _, member := range shop {
						if !tc.holds(c, member) {
							t.Errorf("%s is not as it should be after %q", member, c.world.history)
						}
					}
				})
			})
		}
	}
}

func TestASetStopsItsClientsFirst(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withShop(adoptShop())
		var order []string
		for _, r := range c.await(c.submit(onShop(api.VerbStop))).Results() {
			order = append(order, r.Name)
		}
		if !slices.Equal(order, []string{"cache", "app", "db"}) {
			t.Errorf("it has stopped %v", order)
		}
	})
}

func TestARestartThatFailsOrIsCancelledLeavesTheProjectRunning(t *testing.T) {
	for _, want := range []api.OperationState{api.OperationFailed, api.OperationCancelled} {
		inBubble(t, 3, func(t *testing.T, c *cluster) {
			c.withShop(adoptShop())
			c.makeProject()
			reached, goOn := c.holdAt("alpha", "Stop", true)
			id := c.submit(onShop(api.VerbRestart))
			reached()
			_, err := c.any().Submit(t.Context(), onShop(api.VerbRestart))
			wantKind(t, "a second restart", err, errs.Conflict)
			if want == api.OperationCancelled {
				must(c.any().CancelOperation(t.Context(), id))(t)
				c.kill(c.leader())
			}
			goOn()
			o := c.await(id)
			if o.State != want || c.world.starts("db") != 1 {
				t.Errorf("it is %s, not %s, after %q: %+v", o.State, want, c.world.history, o.Failure)
			}
			for _, name := range shop {
				if c.world.runsOn(name) != "alpha" {
					t.Errorf("%s is left down by a restart that is %s", name, want)
				}
			}
		})
	}
}

func TestNoLeaderTrustsAnOldWordThatAHostIsOff(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withShop(adoptShop(), onShop(api.VerbProtect))
		c.burns(c.world.hosts["alpha"])
		reached, goOn := c.holdAt("beta", "Restore", false)
		req := api.OperationRequest{Verb: api.VerbRecover, Target: "shop", Recover: api.RecoverOptions{Off: "alpha", Reason: "fire"}}
		id := c.submit(req)
		reached()
		only := c.leader()
		c.kill(only)
		goOn()
		time.Sleep(6 * time.Minute) //nolint:forbidigo // in a bubble
		c.start(only.cfg)
		o := c.await(id)
		wantKind(t, "after six minutes", o.Failure.Err(), errs.Refused)
		if on := c.world.runsOn("db"); on != "" {
			t.Fatalf("db runs on %s", on)
		}
		c.waitLong("the same request, made anew, recovers the set", func() bool { return c.await(c.submit(req)).State == api.OperationDone })
	})
}

func TestARestartThatWasLongWithoutALeaderStartsWhatItHasStopped(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withShop(adoptShop())
		c.makeProject()
		reached, goOn := c.holdAt("alpha", "Stop", true)
		id := c.submit(onShop(api.VerbRestart))
		reached()
		only := c.leader()
		c.kill(only)
		goOn()
		time.Sleep(6 * time.Minute) //nolint:forbidigo // in a bubble
		c.start(only.cfg)
		wantKind(t, "after six minutes", c.await(id).Failure.Err(), errs.Refused)
		if c.world.runsOn("cache") != "alpha" || c.world.starts("db") != 1 {
			t.Errorf("there has been %q", c.world.history)
		}
	})
}

func TestALaterLeaderRecoversNothingThatHasRunSince(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.leaveSite(c.any(), c.lostSite()) // w0 is recovered, and is being probed
		id := must(c.any().Operations(t.Context()))(t)[0].ID
		c.kill(c.leader())
		beta := c.world.hosts["beta"]
		must(beta.Stop(t.Context(), "w0", 0, 0))(t)
		first := c.await(id).Results()[0].Site
		if first.Workload != "w0" || first.State != api.SiteFailed || c.world.starts("w0") != 2 {
			t.Errorf("%+v, after %q", first, c.world.history)
		}
	})
}

func TestAnOperationIsRefusedBeforeItChangesAnything(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withShop()
		twice := adoptShop()
		twice.Adopt.Services[0].Spec.Address = "10.0.0.50/24"
		twice.Adopt.Services[2].Spec.Address = "10.0.0.50/24"
		_, err := c.any().Submit(t.Context(), twice)
		wantKind(t, "one address for two", err, errs.Conflict)

		withdrawn := adoptShop()
		withdrawn.ID = api.NewOperationID()
		_, err = c.any().CancelOperation(t.Context(), withdrawn.ID)
		wantKind(t, "a cancellation that overtakes its request", err, errs.NotFound)
		_, err = c.any().Submit(t.Context(), withdrawn)
		wantKind(t, "that request", err, errs.Aborted)
		if left := len(must(c.any().Workloads(t.Context()))(t)) + len(must(c.any().Operations(t.Context()))(t)); left > 0 {
			t.Fatalf("%d services and operations are left", left)
		}

		plain := adoptShop()
		plain.Adopt.Services[1].Spec.Find = workload.Find{Pid: 7}
		c.await(c.submit(plain))
		_, err = c.any().Submit(t.Context(), onShop(api.VerbRestart))
		wantKind(t, "a restart of a set with a plain process", err, errs.Refused)
	})
}

func TestASetOfSeventeenHasPointsOfOneInstant(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		req := api.OperationRequest{Verb: api.VerbAdopt}
		for i := range 17 {
			one := adoptShop().Adopt.Services[0]
			one.Spec.Name = fmt.Sprint("w", i)
			one.Spec.Find.Unit = one.Spec.Name + ".service"
			req.Adopt.Services = append(req.Adopt.Services, one)
		}
		c.withShop(req, onShop(api.VerbProtect))
		if with := c.world.hosts["alpha"].takenWith("w3"); len(with) != 16 {
			t.Errorf("its points are taken with %v", with)
		}
	})
}

func TestARebuildEndsTheOperationsOfTheOldRecord(t *testing.T) {
	s := record.New()
	s.Operations = []record.Operation{
		{Operation: api.Operation{ID: "op-1", State: api.OperationDone}},
		{Operation: api.Operation{ID: "op-2", State: api.OperationRunning}, Work: &record.Work{Request: onShop(api.VerbStop)}},
	}
	if _, err := s.Rebuild("c1", record.Rebuilt{}, record.Findings{}); err != nil || len(s.Operations) != 1 || s.Operations[0].ID != "op-1" {
		t.Errorf("%v: %+v", err, s.Operations)
	}
}
