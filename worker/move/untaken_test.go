package move_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/fakehost"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
	"drover/worker/move"
)

// errMute is the error that a stopped keeper causes.
var errMute = errs.New(errs.Conflict, "workload has a keeper already").WithNext("let it run")

// saysNotNow checks that every call for the session fails with a retryable error.
func (p *pair) saysNotNow(r *move.Registry, role migration.Role) {
	p.t.Helper()
	calls := map[string]func() error{
		"open":      func() error { _, err := r.Open(p.t.Context(), p.request(role)); return err },
		"look":      func() error { _, err := r.Session(p.t.Context(), p.id); return err },
		"cut over":  func() error { return r.CutOver(p.t.Context(), p.id, at) },
		"commit":    func() error { _, err := r.Decide(p.t.Context(), p.id, migration.Commit, at+1); return err },
		"abort":     func() error { _, err := r.Decide(p.t.Context(), p.id, migration.Abort, at); return err },
		"reclaim":   func() error { _, err := r.Decide(p.t.Context(), p.id, migration.Reclaim, at+2); return err },
		"confirm":   func() error { _, err := r.Confirm(p.t.Context(), p.id, at+1); return err },
		"bandwidth": func() error { return r.SetBandwidth(p.t.Context(), p.id, 1) },
		"learn":     func() error { return r.Learn(p.t.Context(), p.id, migration.RolledBack) },
		"watch":     func() error { return r.Watch(p.t.Context(), p.id, 0, func(workerapi.Event) error { return nil }) },
	}
	for what, call := range calls {
		err := call()
		if errs.KindOf(err) != errs.Unavailable || !strings.Contains(err.Error(), errMute.Error()) || errs.NextOf(err) != "let it run" {
			p.t.Errorf("%s: %v (%s)", what, err, errs.NextOf(err))
		}
	}
	if s := r.States(); len(s) > 0 {
		p.t.Errorf("it says %+v", s)
	}
	again := p.request(role)
	again.Migration = "m-9"
	if _, err := r.Open(p.t.Context(), again); errs.KindOf(err) != errs.Conflict {
		p.t.Errorf("another migration of the workload: %v", err)
	}
}

// recoveryNote waits until a session has been recovered.
func (p *pair) recoveryNote(r *move.Registry) {
	p.t.Helper()
	var err error
	if !testwait.Holds(func() bool { _, err = r.Session(p.t.Context(), p.id); return err == nil }) {
		p.t.Fatal(err)
	}
}

func (p *pair) registry(host string) *move.Registry {
	if host == "alpha" {
		return p.source
	}
	return p.target
}

var roles = map[string]migration.Role{"alpha": migration.Source, "beta": migration.Target}

// openOther runs another workload on alpha and opens a migration of it to beta.
func (p *pair) openOther(workload string, id migration.ID) *fakehost.Copy {
	p.t.Helper()
	tree := p.alpha.Run(workload, at)
	for _, host := range []string{"beta", "alpha"} {
		req := p.request(roles[host])
		req.Migration, req.Spec.Name, req.Inventory.Workload, req.Inventory.Spec.Name = id, workload, workload, workload
		if _, err := p.registry(host).Open(p.t.Context(), req); err != nil {
			p.t.Fatal(err)
		}
	}
	return tree
}

// A keeper that does not answer decides nothing: what it holds stays as it is, and the migration goes on when it answers.
func TestATreeWhoseKeeperDoesNotAnswerIsTakenUpWhenItDoes(t *testing.T) {
	for host, role := range roles {
		for _, v := range []migration.Verdict{migration.Commit, migration.Abort} {
			t.Run(host+" "+string(v), func(t *testing.T) {
				p := newPair(t)
				p.upTo(migration.Held)
				p.world.Fail(host+":spawn "+name, errMute)
				p.restart(host)
				p.saysNotNow(p.registry(host), role)
				if run, held := p.world.Running(name), p.world.Held(name); len(run) > 0 || !slices.Equal(held, []string{"alpha", "beta"}) {
					t.Fatalf("it runs on %v and is held on %v", run, held)
				}
				p.restart(host) // which changes nothing
				p.saysNotNow(p.registry(host), role)
				p.world.Fail(host+":spawn "+name, nil)
				p.recoveryNote(p.registry(host))
				p.carryOut(v)
			})
		}
	}
}

func TestAVerdictThatHadComeIsCarriedOutWhenTheKeeperAnswers(t *testing.T) {
	p := newPair(t)
	p.upTo(migration.Held)
	p.world.Fail("beta:unfence", errBroken)
	if _, err := p.target.Decide(t.Context(), id, migration.Commit, at+1); err == nil {
		t.Fatal("it was released")
	}
	p.world.Fail("beta:unfence", nil)
	p.world.Fail("beta:spawn "+name, errMute)
	p.restart("beta")
	p.saysNotNow(p.target, migration.Target)
	p.world.Fail("beta:spawn "+name, nil)
	p.recoveryNote(p.target)
	if st := p.state(p.target); st.Step != workerapi.StepReleased || !st.Alive {
		t.Errorf("the target is %s, alive %v: %s", st.Step, st.Alive, st.Error)
	}
	p.decide(p.source, migration.Commit)
	p.confirm(p.source)
	p.confirm(p.target)
	p.livesOnlyOn("beta")
}

func TestAKeeperThatDoesNotAnswerKeepsNoOtherTreeWaiting(t *testing.T) {
	p := newPair(t)
	p.upTo(migration.Held)
	other := p.openOther("other", "m-2")
	answers := make(chan struct{})
	p.world.Before("alpha:spawn "+name, func() { <-answers })
	p.restart("alpha")
	if _, err := p.source.Session(t.Context(), p.id); errs.KindOf(err) != errs.Unavailable {
		t.Errorf("the one that waits: %v", err)
	}
	st, err := p.source.Session(t.Context(), "m-2")
	if err != nil || st.Step != workerapi.StepFailed || p.alpha.Busy("other") || other.State() != "running" {
		t.Errorf("the other is %s (%s, %v), and is %s", st.Step, st.Error, err, other.State())
	}
	close(answers)
	p.recoveryNote(p.source)
	p.abort()
	p.livesOnlyOn("alpha")
}

// Sessions are recovered concurrently, so this lets the race detector check their locking.
func TestAWorkerTakesUpSeveralMigrations(t *testing.T) {
	p := newPair(t)
	p.upTo(migration.Held)
	others := map[migration.ID]*fakehost.Copy{}
	for i := range 5 {
		other := migration.ID(fmt.Sprintf("m-%d", 2+i))
		others[other] = p.openOther(fmt.Sprintf("other-%d", i), other)
	}
	p.restart("alpha")
	p.restart("beta")
	if held := p.world.Held(name); !slices.Equal(held, []string{"alpha", "beta"}) {
		t.Errorf("%s is held on %v", name, held)
	}
	for other, tree := range others {
		for _, host := range []string{"alpha", "beta"} {
			if st, err := p.registry(host).Decide(t.Context(), other, migration.Abort, at); err != nil || st.Step != workerapi.StepUndone {
				t.Errorf("migration %s of %s on %s is %s: %v", other, tree.Workload, host, st.Step, err)
			}
		}
		if run := p.world.Living(tree.Workload); tree.State() != fakehost.Running || !slices.Equal(run, []string{"alpha"}) {
			t.Errorf("%s is %s on alpha, and lives on %v", tree.Workload, tree.State(), run)
		}
	}
	p.carryOut(migration.Commit)
}
