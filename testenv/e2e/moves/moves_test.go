package moves

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

func TestADatabaseMovesAndAHostIsDrained(t *testing.T) {
	share(t, []story{
		{"database", aDatabaseMovesWithItsFiles},
		{"drain", aDrainPartsServicesOnlyIfItIsToldTo},
		{"undone drain", aDrainThatCannotFinishBringsBackWhatHasGone},
	})
}

func TestPlainMovesLeaveNothingBehind(t *testing.T) {
	share(t, []story{
		{"golden trace", aMoveGoesAsTheGoldenTraceSays},
		{"many threads", aTreeOf50ProcessesAnd400ThreadsMoves},
		{"files in memory", filesInMemoryMoveWithTheirTree},
		{"memory from before", aTreeThatComesBackSendsLittle},
		{"files from before", filesThatAHostHasFromBeforeAreNotSent},
	})
}

func TestMovesAreTriedPlannedAndLimited(t *testing.T) {
	share(t, []story{
		{"dry run", aDryRunMeasuresAndLeavesNothing},
		{"limits", limitsAreChangedWhileAMoveRuns},
		{"paused plan", aPlanIsPausedResumedAndCancelled},
		{"scheduled drain", aDrainBeginsWhenItWasToldTo},
		{"dry run without its coordinator", aDryRunWhoseCoordinatorDiesIsUndoneByTheHosts},
	})
}

func TestTreesThatNeverSettle(t *testing.T) {
	share(t, []story{
		{"must move", aTreeThatNeverSettlesIsSlowedDownAndThenMovesOverItsBudget},
		{"gentle", aGentleMoveGivesUpAndSaysWhatItWouldHaveCost},
		{"interrupted", whatIsTakenFromATreeIsGivenBack},
	})
}

func aTreeOf50ProcessesAnd400ThreadsMoves(t *testing.T, g *ground) {
	s := g.start(t, "large", "alpha", 0, shape{processes: 50, threads: 8, pages: 4, pause: 50 * time.Millisecond, rest: 200 * time.Millisecond})
	m := g.Move(t, s.name, "beta")
	t.Logf("blackout %s: %+v", m.Blackout, m.Pause)
	has := func(steps []workerapi.PauseStep, name string) bool {
		return slices.ContainsFunc(steps, func(s workerapi.PauseStep) bool { return s.Name == name && s.Took > 0 && s.Took < m.Blackout })
	}
	if p := m.Pause; !has(p.Source, "dump") || !has(p.Target, "restore") || !has(p.Target, "settings") {
		t.Errorf("the report does not say where the pause of %s went: %+v", m.Blackout, p)
	}
	if shown, err := g.Drover(t.Context(), "show", string(m.ID)); err != nil || !regexp.MustCompile(`(?m)^restore +beta +\d`).MatchString(shown) {
		t.Errorf("drover show lacks the steps of the pause: %v\n%s", err, shown)
	}
	s.lives(t, "beta")
	if e := fixture.Decode[api.Evidence](t, g.Cluster, "prove", string(m.ID)); !e.Complete() {
		t.Errorf("not known: %q, wrong: %q", e.Unknown, e.Wrong)
	}
	s.end(t)
	g.nothingLeft(t, 0)
}

func TestMovesInARowLeaveNothingBehind(t *testing.T) {
	g := newGround(t, cluster.Options{}).remember(t)
	s := g.start(t, "wanderer", "alpha", 0, small)
	at, other := "alpha", "beta"
	var longest time.Duration
	for n := range *movesInARow {
		m, err := g.Migrate(t.Context(), nil, s.name, other, "--probation", "100ms")
		if err != nil {
			t.Fatalf("move %d, to %s: %v", n+1, other, err)
		}
		longest = max(longest, m.Blackout)
		at, other = other, at
		s.lives(t, at)
	}
	t.Logf("%d moves, longest blackout %s", *movesInARow, longest)
	s.end(t)
	g.nothingLeft(t, 0)
}
