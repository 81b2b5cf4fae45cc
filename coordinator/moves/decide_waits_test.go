package moves

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// coded returns the code with which the actions end a migration or wait, "" if they do neither.
func coded(acts []Action) string {
	for _, a := range acts {
		if s, ok := a.Change.(record.Step); ok && s.Code != "" {
			return s.Code
		}
	}
	if waits := waits(acts); len(waits) > 0 {
		return waits[0].Code
	}
	return ""
}

func TestEveryWaitAndEveryRefusalHasItsCode(t *testing.T) {
	const (
		open, frozen, staged, held     = workerapi.StepOpen, workerapi.StepFrozen, workerapi.StepStaged, workerapi.StepHeld
		released, done, undone, failed = workerapi.StepReleased, workerapi.StepDone, workerapi.StepUndone, workerapi.StepFailed
	)
	knows := told(migration.Commit)
	occupied := func(s *Side) { s.Refused = errs.New(errs.Refused, "it has files").WithCode(errs.VolumeNotEmpty) }
	for _, c := range []struct {
		v    View
		want string
	}{
		{view(migration.Copying, source(open), target(open)), ""},
		{view(migration.Copying, after(time.Hour), source(open), target(open)), reason.DeadlinePassed},
		{view(migration.Frozen, after(30*time.Second), source(frozen), target(open)), reason.CutOverTooLong},
		{view(migration.Copying, sourceRemoved), reason.HostRemoved},
		{view(migration.Frozen, source(frozen), target(open), targetRebooted), reason.HostRebooted},
		{view(migration.Admitted, targetIs(refused)), reason.HostFailed},
		{view(migration.Admitted, targetIs(occupied)), reason.VolumeOccupied},
		{view(migration.Copying, source(failed, failedAs), target(open)), reason.HostFailed},
		{view(migration.Frozen, source(frozen), targetIs(absent)), reason.SessionLost},
		{view(migration.Copying, source(done), target(open)), reason.SessionLost},
		{view(migration.Copying, source(open), target(open), targetIs(lost(0)), after(silenceWhileCopying)), reason.HostSilent},
		{view(migration.Frozen, source(frozen, sendsNoMore), target(open)), reason.WorkerRestarted},
		{view(migration.Held, target(held, digest("x")), source(staged, digest("y"))), reason.CopyDiffers},
		{view(migration.Committed, source(frozen), target(held), targetRebooted), reason.HostRebooted},
		{view(migration.Committed, source(frozen), target(failed, neverRan)), reason.NeverRan},
		{view(migration.Released, source(frozen), target(released, signal(11))), reason.KilledOnTarget},

		{view(migration.Copying, source(open, busy), target(open)), reason.WaitsForQuiet},
		{view(migration.Copying, source(open), target(open), targetIs(lost(0)), after(time.Second)), ""},
		{view(migration.Copying, source(open), target(open), targetIs(lost(0)), after(quiet)), reason.WaitsForHost},
		{view(migration.Committed, source(frozen), targetIs(cannot)), reason.WaitsForHost},
		{view(migration.Aborted, source(undone), targetIs(lost(0)), after(time.Minute)), reason.WaitsForHost},
		{view(migration.Committed, source(frozen), target(held), targetIs(lost(0))), reason.WaitsForProof},
		{view(migration.Released, after(9*time.Second), source(frozen, knows), target(released), targetIs(lost(time.Second))), reason.WaitsForProof},
		{view(migration.Released, after(3*time.Second), source(frozen, knows), target(failed)), reason.WaitsForProof},
		{view(migration.Released, source(frozen, knows), target(released)), reason.WaitsForProbation},
		{view(migration.Released, source(frozen, knows), target(released, crashed)), reason.FailedOnTarget},
		{view(migration.Released, keepsFiles, source(frozen, knows), target(failed, knows, signal(9))), reason.WaitsForDecision},
		{view(migration.Released, after(3*time.Second), source(frozen, knows), target(released, filling)), reason.WaitsForMemory},
		{view(migration.Released, after(3*time.Second), source(frozen, knows), target(released, unsynced)), reason.WaitsForFiles},
		{view(migration.Released, probationOver, source(done, knows), target(done)), ""},
	} {
		acts := Next(c.v)
		if got := coded(acts); got != c.want {
			t.Errorf("%s: got %q, want %q", words(acts), got, c.want)
		}
	}
}

func busy(s *workerapi.SessionState) { s.Progress.Waits.Code = reason.WaitsForQuiet }

func TestAWaitSaysUntilWhenIfThatIsKnown(t *testing.T) {
	copies := waits(Next(view(migration.Copying, source(workerapi.StepOpen), target(workerapi.StepOpen), targetIs(lost(time.Second)), after(10*time.Second))))
	if len(copies) != 1 || copies[0].Since != t0.Add(time.Second) || copies[0].Until != t0.Add(time.Second+silenceWhileCopying) || copies[0].Command == "" {
		t.Errorf("for a silent host: %+v", copies)
	}
	proof := waits(Next(view(migration.Committed, source(workerapi.StepFrozen), target(workerapi.StepHeld), targetIs(lost(0)))))
	if len(proof) != 1 || proof[0].Since != t0 || !strings.Contains(proof[0].Command, "if b is gone for good: drover resolve m") {
		t.Errorf("for a target that may run it: %+v", proof)
	}
	runs := waits(Next(view(migration.Released, source(workerapi.StepFrozen), target(workerapi.StepReleased))))
	if len(runs) != 1 || runs[0].Since != t0 || runs[0].Until != t0.Add(migration.DefaultProbation) {
		t.Errorf("for the end of probation: %+v", runs)
	}
}

// TestTheNextLeaderKnowsSinceWhenItWaits has a leader record a wait, and the next one meet the same silence later, in other words.
func TestTheNextLeaderKnowsSinceWhenItWaits(t *testing.T) {
	waits := func(recorded record.Note, since, now time.Duration) (Action, reason.Reason) {
		v := view(migration.Aborted, source(workerapi.StepUndone), targetIs(lost(since)), after(now))
		v.Migration.Note, v.Migration.NoteCode, v.Migration.NoteSince = recorded.Note, recorded.Code, recorded.Since
		for _, a := range Next(v) {
			if a.Why.Code != "" {
				return a, a.Why
			}
		}
		t.Fatal("it waits for nothing")
		return Action{}, reason.Reason{}
	}
	first, why := waits(record.Note{}, 0, 10*time.Second)
	note, ok := first.Change.(record.Note)
	if !ok || !note.Since.Equal(t0) || note.Code != reason.WaitsForHost || !why.Since.Equal(t0) || why.Command != "mend it" {
		t.Fatalf("the first leader: %+v", first)
	}
	if again, why := waits(note, time.Minute, 2*time.Minute); again.Do != Wake || !why.Since.Equal(t0) {
		t.Errorf("the next leader: %+v", again)
	}
	note.Note = "waiting for host b: another error"
	if again, why := waits(note, time.Minute, 2*time.Minute); again.Do != Record || !why.Since.Equal(t0) {
		t.Errorf("the next leader, which gets another error: %+v", again)
	}
	note.Code, note.Since = "", time.Time{}
	if _, why := waits(note, time.Minute, 2*time.Minute); !why.Since.Equal(t0.Add(time.Minute)) {
		t.Errorf("after a leader of an older release: %+v", why)
	}
}
