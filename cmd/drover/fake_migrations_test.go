package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func (f *fake) Migrate(_ context.Context, req api.MigrateRequest) (api.Migration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, err := f.workload(req.Workload)
	if err != nil {
		return api.Migration{}, err
	}
	h, err := f.host(req.To)
	switch {
	case err != nil:
		return api.Migration{}, err
	case req.To == w.Owner:
		return api.Migration{}, errs.New(errs.Invalid, "%s is on %s already", w.Name, req.To).WithNext("choose another host, or \"anywhere\"")
	case h.Cordoned:
		return api.Migration{}, errs.New(errs.Conflict, "host %s is cordoned", req.To).WithNext("drover uncordon %s", req.To)
	case f.mustRead(w.Name):
		return api.Migration{}, errs.New(errs.Timeout, "files are not read yet")
	}
	m := api.Migration{ID: migration.ID(fmt.Sprintf("m%d-%s", len(f.migrations)+1, w.Name)), Workload: w.Name, Source: w.Owner, Target: req.To, Epoch: 1, Phase: migration.Admitted, Options: req.Options, By: "operator:me:admin"}
	m.Transitions = []api.Transition{{Phase: migration.Admitted, Time: longAgo, Index: 7}}
	if w.Name == "broken" {
		m.Findings = []workerapi.Finding{{Check: "volumes", Host: req.To, Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: "/srv/broken holds 3 files"}}
	}
	f.migrations = append(f.migrations, m)
	w.Migration = m.ID
	f.workloads[w.Name] = w
	return m, nil
}

func (f *fake) Migrations(_ context.Context, name string) (out []api.Migration, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range slices.Backward(f.migrations) {
		if name == "" || m.Workload == name {
			out = append(out, m)
		}
	}
	return out, nil
}

// busy is a plan that waits for its turn, and for delta.
func busy() api.Plan {
	since := time.Now().Add(-150 * time.Second)
	return api.Plan{
		Spec: api.PlanSpec{Name: "busy", Parallel: 1, PerSource: 1, PerTarget: 1}, State: api.PlanPaused, Created: longAgo, Started: since, Paused: since,
		Reasons: []reason.Reason{{Code: reason.PlanPaused, Text: "the plan is paused", Since: since, Command: "drover plan resume busy"}},
		Items: []api.PlanResult{
			{PlanItem: api.PlanItem{Workload: "web", To: "beta"}, State: "waiting", Reasons: []reason.Reason{{Code: reason.WaitsForTurn, Text: "the plan moves 1 at once", Since: since}}},
			{PlanItem: api.PlanItem{Workload: "slow", To: "delta"}, State: "waiting", Reason: "delta: it is silent",
				Reasons: []reason.Reason{{Code: reason.HostSilent, Text: "delta: it is silent", Since: since, Command: "see that its worker runs"}}},
		},
	}
}

// stuck is a migration that was aborted and waits for delta, which is silent.
func stuck() api.Migration {
	return api.Migration{
		ID: "m-stuck", Workload: "lost", Source: "delta", Target: "beta", Epoch: 1, Phase: migration.Aborted, Verdict: migration.Abort,
		Reason: "waiting for host delta: no answer", Next: "if that does not end: drover resolve m-stuck",
		Transitions: []api.Transition{{Phase: migration.Admitted, Time: longAgo}, {Phase: migration.Aborted, Time: longAgo}},
		Reasons: []reason.Reason{
			{Code: reason.WaitsForHost, Text: "waiting for host delta: no answer", Since: time.Now().Add(-150 * time.Second), Command: "see that its worker runs"},
			{Code: reason.DeadlinePassed, Text: "the deadline passed while it was COPYING", Since: longAgo, Command: "give it more time with --deadline"},
		},
	}
}

func (f *fake) Migration(_ context.Context, id migration.ID) (api.Migration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m := stuck(); id == m.ID {
		return m, nil
	}
	for _, m := range f.migrations {
		if m.ID == id {
			return m, nil
		}
	}
	return api.Migration{}, errs.New(errs.NotFound, "no move is called %q", id).WithNext("drover list moves")
}

// Evidence is whole for web, lacks the end of what is under way, and what beta had said for broken.
func (f *fake) Evidence(ctx context.Context, id migration.ID) (api.Evidence, error) {
	m, err := f.Migration(ctx, id)
	e := api.Evidence{
		Migration: id, Workload: m.Workload, Source: m.Source, Target: m.Target, SourceBoot: "boot-a", TargetBoot: "boot-b", By: m.By, Epoch: m.Epoch, Phase: m.Phase,
		Entries: m.Transitions, Replicas: []api.Replica{{Name: "c1", Index: 42}, {Name: "c2"}}, Holds: []string{"one verdict: " + string(m.Verdict)},
		Unknown: []string{}, Wrong: []string{}, Over: m.Phase.Final(),
	}
	for i := range e.Entries {
		e.Entries[i].Answers = []api.Answer{{Host: "beta", Role: migration.Target, Heard: longAgo, Step: workerapi.StepHeld, Digest: "d1"}}
	}
	if m.Workload == "broken" {
		e.Unknown = []string{"what beta had said when it ended"}
	}
	return e, err
}

// Situation is that beta is silent after COMMIT, in every migration.
func (f *fake) Situation(ctx context.Context, id migration.ID) (api.Situation, error) {
	m, err := f.Migration(ctx, id)
	s := api.Situation{
		Migration: id, Workload: m.Workload, Source: m.Source, Target: m.Target, Owner: m.Target, Epoch: 2, Phase: migration.Committed, Waiting: "beta has not answered since COMMIT",
		Answers: []api.Answer{{Host: "alpha", Role: migration.Source, Heard: longAgo, Step: workerapi.StepStaged}, {Host: "beta", Role: migration.Target, Silent: longAgo}},
		Because: []string{"host beta does not answer"},
		Choices: []api.Choice{{Decision: api.TargetIsDead, Host: "beta", First: "power beta off", Then: "alpha owns it again"}},
	}
	if m.Phase.Final() {
		s.Phase, s.Choices, s.Because = m.Phase, nil, []string{"it has ended"}
	}
	return s, err
}

func (f *fake) Resolve(ctx context.Context, id migration.ID, req api.ResolveRequest) (api.Migration, error) {
	m, err := f.Migration(ctx, id)
	switch {
	case err != nil:
	case m.Phase.Final():
		err = errs.New(errs.Conflict, "nothing waits for it").WithNext("drover resolve %s says what can be decided", id)
	case req.Decision != api.TargetIsDead:
		err = errs.New(errs.Refused, "host alpha answers")
	case req.Vouch != "beta":
		err = errs.New(errs.Invalid, "%s is vouched for, and the target is beta", req.Vouch)
	default:
		m = f.step(m, migration.Reclaimed)
	}
	return m, err
}

// step brings a migration into a phase, a quarter of a second after the one before.
func (f *fake) step(m api.Migration, to migration.Phase) api.Migration {
	f.mu.Lock()
	defer f.mu.Unlock()
	m.Phase, m.Verdict = to, to.Verdict()
	n := len(m.Transitions)
	at := longAgo.Add(time.Duration(n*250) * time.Millisecond)
	m.Transitions = append(m.Transitions[:n:n], api.Transition{Phase: to, Time: at, Index: 7 + uint64(n)})
	for i := range f.migrations {
		if f.migrations[i].ID == m.ID {
			f.migrations[i] = m
		}
	}
	return m
}

func (f *fake) WatchMigration(ctx context.Context, id migration.ID, tell func(api.Migration) error) error {
	m, err := f.Migration(ctx, id)
	if err != nil {
		return err
	}
	if m.Phase.Final() {
		return tell(m)
	}
	m = f.step(m, migration.Copying)
	m.Progress = workerapi.Progress{Tracker: "softdirty", Compression: "zstd", Round: 1, PagesTotal: 51200, PagesSent: 1000, PagesLeft: 50200, WireBytes: 3e6, Rate: 41e6, DirtyRate: 120, BlackoutGuess: 180 * time.Millisecond, TimeLeft: 4 * time.Second}
	if err := tell(m); err != nil {
		return err
	}
	var path []migration.Phase
	switch m.Workload {
	case "slow", "late":
		if err := f.sign("watched-" + m.Workload); err != nil {
			return err
		}
		select {
		case <-f.aborted:
		case <-ctx.Done():
			return ctx.Err()
		}
		m.Reason = "interrupted by the operator"
		path = []migration.Phase{migration.Aborted, migration.RolledBack}
		if m.Workload == "late" {
			m.Reason = ""
			path = untilDone
			defer close(f.watched)
		}
	case "broken":
		m.Reason, m.Next = "restore on beta: libc-2.41.so differs", "install the same libc on beta"
		m.Reasons = []reason.Reason{{Text: m.Reason, Command: m.Next}}
		path = []migration.Phase{migration.Aborted, migration.RolledBack}
	default:
		m.Progress.Rounds = []workerapi.Round{
			{N: 1, PagesSent: 51200, WireBytes: 60e6, Took: 1500 * time.Millisecond, Track: engine.RoundReport{Scanned: 51200, Emitted: 51200}},
			{N: 2, Final: true, PagesSent: 12, WireBytes: 9000, Took: 40 * time.Millisecond, Track: engine.RoundReport{Scanned: 51200, Emitted: 12}},
		}
		m.Blackout = 213 * time.Millisecond
		m.Downtime = api.NewDowntime(m.Options.Downtime, 180*time.Millisecond, m.Blackout)
		path = untilDone
	}
	for _, p := range path {
		m = f.step(m, p)
		if err := tell(m); err != nil {
			return err
		}
	}
	return nil
}

// untilDone is the way of a migration that succeeds, once it has copied.
var untilDone = []migration.Phase{migration.Frozen, migration.Staged, migration.Held, migration.Committed, migration.Released, migration.Done}

func (f *fake) Plans(context.Context) ([]api.Plan, error) {
	return slices.SortedFunc(maps.Values(f.plans), func(a, b api.Plan) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }), nil
}

func (f *fake) AbortMigration(ctx context.Context, id migration.ID, reason string) (api.Migration, error) {
	m, err := f.Migration(ctx, id)
	if err != nil {
		return m, err
	}
	if m.Phase.Final() {
		return m, errs.New(errs.Conflict, "move %s is decided: commit", id)
	}
	if err := f.held(ctx, "hold-abort"); err != nil {
		return m, err
	}
	close(f.aborted)
	if m.Workload == "late" {
		<-f.watched // the answer crosses the end
		return m, errs.New(errs.Conflict, "move %s is decided: commit", id)
	}
	return m, nil
}

func (f *fake) LimitMigration(ctx context.Context, id migration.ID, rate int64) (api.Migration, error) {
	m, err := f.Migration(ctx, id)
	m.Options.Bandwidth = rate
	return m, err
}

func (f *fake) LimitHost(_ context.Context, name string, rate int64) (api.Host, error) {
	h, ok := f.hosts[name]
	if !ok {
		return h, errs.New(errs.NotFound, "no host is called %q", name)
	}
	h.Bandwidth = rate
	return h, nil
}

func (f *fake) DryRun(_ context.Context, req api.MigrateRequest, tell func(api.DryRun) error) error {
	w, err := f.workload(req.Workload)
	if err != nil {
		return err
	}
	d := api.DryRun{Workload: w.Name, Source: w.Owner, Target: req.To, Options: req.Options.Resolved(), Progress: workerapi.Progress{Tracker: "wp", Round: 1, WireBytes: 3e6}}
	if err := tell(d); err != nil {
		return err
	}
	d.Progress.Round = 2
	d.Forecast = &workerapi.Forecast{Ends: workerapi.EndsOver, Blackout: 700 * time.Millisecond, Rounds: 21, Took: 9 * time.Second, WireBytes: 200e6, DirtyRate: 12000, Rate: 110e6, Throttle: 80}
	return tell(d)
}
