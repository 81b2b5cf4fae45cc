package move_test

import (
	"slices"
	"testing"

	"drover/internal/model/migration"
)

func TestAColdMoveFollowsItsVerdictWithoutTheEngine(t *testing.T) {
	for verdict, runsOn := range map[migration.Verdict]string{migration.Commit: "beta", migration.Abort: "alpha"} {
		for _, restarted := range []string{"none", "alpha", "beta"} {
			t.Run(string(verdict)+" after a restart of "+restarted, func(t *testing.T) {
				p := newPair(t)
				p.opts.Mode = migration.Cold
				p.say("before the move")
				p.upTo(migration.Held)
				if living := p.world.Living(name); len(living) > 0 {
					t.Errorf("before the verdict it is on %v", living)
				}
				p.restart(restarted)
				if st := p.decide(p.target, verdict); st.Filling != nil {
					t.Errorf("the target still lacks something: %+v", st.Filling)
				}
				p.decide(p.source, verdict)
				if verdict == migration.Commit {
					p.confirm(p.source)
					p.confirm(p.target)
				}
				p.livesOnlyOn(runsOn)
				if said := p.outputOn(runsOn); p.alpha.Busy(name) || said != "before the move" {
					t.Errorf("the source is busy: %t; its output on %s: %q", p.alpha.Busy(name), runsOn, said)
				}
				for _, step := range []string{"alpha:track", "alpha:dump", "beta:fill", "beta:restore"} {
					if slices.Contains(p.world.Steps(), step) {
						t.Errorf("a cold move has done %s", step)
					}
				}
			})
		}
	}
}
