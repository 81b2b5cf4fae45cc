package move

import (
	"testing"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestABudgetThatCannotBeMetIsSeenEarly(t *testing.T) {
	const pages = 50_000
	for _, c := range []struct {
		policy migration.Policy
		strict bool
		ends   string
		most   int // rounds
	}{
		{migration.Fast, false, workerapi.EndsOver, 4},
		{migration.MustMove, false, workerapi.EndsOver, 4},
		{migration.Fast, true, workerapi.EndsGivingUp, 1},
		{migration.MustMove, true, workerapi.EndsGivingUp, 1},
	} {
		for _, threads := range []int{500, 2000} { // 350 ms and 1.25 s
			made := rounds(pages, 10_000)
			made[0].Shape.Threads, made[1].Shape.Threads = threads, threads
			l := limitsOf(workerapi.MoveOptions{Policy: c.policy, Downtime: 200 * time.Millisecond, DowntimeStrict: &c.strict})
			if f := forecast(l, made, pages, watched); f.Ends != c.ends || f.Rounds > c.most || f.Throttle > 0 || f.Blackout > 2*time.Second {
				t.Errorf("%s, strict %t, %d threads: %+v", c.policy, c.strict, threads, f)
			}
		}
	}
}

func TestASlowSearchForFilesIsNoReasonToGiveUpEarly(t *testing.T) {
	made := rounds(50_000, 10_000)
	made[1].Files.Look, made[1].Took = time.Second, 2*time.Second
	l := Limits{Rounds: 16, Downtime: 200 * time.Millisecond, Strict: true}
	if _, do := (RoundsState{}).Next(l, made, predict(made, 50_000, watched)); do != again {
		t.Errorf("choice %d", do)
	}
}

func TestAMemberIsNotThrottledForAPauseThatAnotherExceeds(t *testing.T) {
	l := limitsOf(workerapi.MoveOptions{Policy: migration.MustMove, Downtime: 200 * time.Millisecond})
	if s, do, done, _ := travel(t, l.InSet(3*time.Second), 65_536, steady(32_000)); do != freeze || s.Throttle > 0 || s.Waited > 0 {
		t.Errorf("choice %d after %d rounds: %+v", do, len(done), s)
	}
	if l.Strict = true; l.InSet(3*time.Second) != l {
		t.Error("a strict budget has changed")
	}
}

func TestOnlyAQuietMemberRestsLongWhileOthersCopy(t *testing.T) {
	if rest := setRest(round(3, 20, time.Hour, 0, 1500)); rest != maxSetRest {
		t.Errorf("a quiet one rests for %s", rest)
	}
	if rest := setRest(round(3, 5000, minRest, 0, 50_000)); rest != 0 {
		t.Errorf("a busy one rests for %s", rest)
	}
}
