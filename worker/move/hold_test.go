package move_test

import (
	"testing"

	"drover/internal/model/migration"
	"drover/testenv/fakehost"
	workerapi "drover/worker/api"
)

func TestASourceThatWasThawedIsFrozenAgainAndSaysSo(t *testing.T) {
	for when, thaw := range map[string]func(*pair){
		"while its worker runs":     func(p *pair) { p.alpha.Thaw(name) },
		"after its worker restarts": func(p *pair) { p.restart("alpha"); p.alpha.Thaw(name) },
		"while its worker is down":  func(p *pair) { p.source.Close(); p.alpha.Thaw(name); p.restart("alpha") },
	} {
		t.Run(when, func(t *testing.T) {
			p := newPair(t)
			p.upTo(migration.Held)
			p.decide(p.source, migration.Commit)
			thaw(p)
			p.until(p.source, func(st workerapi.SessionState) bool { return !st.HoldBroken.IsZero() })
			if state := p.alpha.Copy(name).State(); state != fakehost.Frozen {
				t.Errorf("the source is %s", state)
			}
			p.decide(p.target, migration.Commit)
			p.confirm(p.source)
			p.confirm(p.target)
			p.livesOnlyOn("beta")
			if p.restart("alpha"); p.state(p.source).HoldBroken.IsZero() {
				t.Error("the next worker does not report it")
			}
		})
	}
}

func TestASourceThatEndsItsOwnHoldReportsNothing(t *testing.T) {
	p := newPair(t)
	p.upTo(migration.Held)
	p.decide(p.target, migration.Abort)
	p.decide(p.source, migration.Abort)
	if p.restart("alpha"); !p.state(p.source).HoldBroken.IsZero() {
		t.Error("a rollback counts as a broken hold")
	}
	p.livesOnlyOn("alpha")
}
