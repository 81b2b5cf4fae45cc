package moves

import (
	"slices"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// fate says what the actions do with a workload whose tree has ended on the target.
func fate(acts []Action) string {
	for _, a := range acts {
		step, _ := a.Change.(record.Step)
		switch note, _ := a.Change.(record.Note); {
		case slices.Contains(step.Events, migration.EvReclaim):
			return "goes back"
		case note.Crash.Code != "":
			return "starts again there"
		case note.ProbationOver, slices.Contains(step.Events, migration.EvReleased):
			return "stays"
		case a.Why.Code != "":
			return a.Why.Code
		}
	}
	return "nothing"
}

func TestAReclaimLosesNothingOnDisk(t *testing.T) {
	const released, failed = workerapi.StepReleased, workerapi.StepFailed
	const flushed, incomplete = workerapi.FilesFlushed, workerapi.FilesIncomplete
	type said = workerapi.SessionState
	flushing := &workerapi.Filling{Unsynced: true}
	files, none, pod := stakes{Files: true}, stakes{}, stakes{Transient: true}
	for name, c := range map[string]struct {
		stakes          stakes
		said            said
		rebooted, inSet bool
		want            string
	}{
		"killed without files":          {stakes: none, said: said{Step: released, ExitSignal: 9}, want: "goes back"},
		"killed before it wrote":        {stakes: files, said: said{Step: released, ExitSignal: 9, Unchanged: true, Filling: flushing}, want: "goes back"},
		"killed after it wrote":         {stakes: files, said: said{Step: released, ExitSignal: 9, Files: flushed}, want: "starts again there"},
		"killed on a worker of 0.4.0":   {stakes: files, said: said{Step: released, ExitSignal: 9}, want: "starts again there"},
		"failed while files are synced": {stakes: files, said: said{Step: released, ExitCode: new(1), Filling: flushing}, want: reason.WaitsForFiles},
		"its files cannot be synced":    {stakes: files, said: said{Step: released, ExitSignal: 9, Filling: flushing, Files: incomplete}, want: reason.WaitsForDecision},
		"lost in its release":           {stakes: files, said: said{Step: failed, ExitSignal: 9, Files: flushed}, want: "starts again there"},
		"the same on a worker of 0.4.0": {stakes: files, said: said{Step: failed, ExitSignal: 9}, want: reason.WaitsForDecision},
		"never ran":                     {stakes: files, said: said{Step: failed, NeverRan: true}, want: "goes back"},
		"never ran, but its set did":    {stakes: files, said: said{Step: failed, NeverRan: true, Files: flushed}, inSet: true, want: "starts again there"},
		"none of its set ran":           {stakes: files, said: said{Step: failed, NeverRan: true, Unchanged: true}, inSet: true, want: "goes back"},
		"rebooted without files":        {stakes: none, rebooted: true, want: "goes back"},
		"rebooted, and has not said":    {stakes: files, rebooted: true, want: reason.WaitsForProof},
		"rebooted since it said":        {stakes: files, said: said{Step: released, Alive: true, Filling: flushing}, rebooted: true, want: reason.WaitsForProof},
		"rebooted with whole files":     {stakes: files, said: said{Step: failed, ExitSignal: 9, Files: flushed}, rebooted: true, want: "starts again there"},
		"rebooted before the flush":     {stakes: files, said: said{Step: failed, ExitSignal: 9, Files: incomplete}, rebooted: true, want: reason.WaitsForDecision},
		"an unknown end with files":     {stakes: files, said: said{Step: released}, want: "starts again there"},
		"an unknown end without":        {stakes: none, said: said{Step: released}, want: reason.WaitsForDecision},
		"a pod's unknown end":           {stakes: pod, said: said{Step: released}, want: "stays"},
	} {
		v := view(migration.Released)
		v.Now, v.stakes = t0.Add(time.Minute), c.stakes
		c.said.Role, c.said.Verdict = migration.Target, migration.Commit
		v.Source = Side{Known: true, Seen: v.Now, Session: said{Verdict: migration.Commit}}
		v.Target = Side{Known: c.said.Step != "", Seen: v.Now, Asked: v.Now, Session: c.said, Rebooted: c.rebooted}
		if c.inSet {
			v.Migration.With = []migration.ID{"other"}
		}
		if got := fate(Next(v)); got != c.want {
			t.Errorf("%s: %s, want: %s", name, got, c.want)
		}
	}
}

func TestTheSourceOfATreeThatHasDiedIsKept(t *testing.T) {
	crashed := func(v *View) { v.Migration.Crash = reason.New(reason.KilledOnTarget, "it was killed") }
	for name, c := range map[string]struct {
		change func(*View)
		want   bool
	}{
		"it lives":          {func(*View) {}, false},
		"it has crashed":    {crashed, true},
		"a person's choice": {func(v *View) { v.Migration.Resolutions = []api.Resolution{{Decision: api.SourceIsDead}} }, true},
		"a pod has crashed": {func(v *View) { crashed(v); v.stakes.Transient = true }, false},
	} {
		committed := func(st *workerapi.SessionState) { st.Verdict = migration.Commit }
		v := view(migration.Released, source(workerapi.StepStaged, committed), target(workerapi.StepReleased), c.change)
		v.Migration.ProbationOver = true
		if a := Next(v)[0]; a.Do != Confirm || a.Role != migration.Source || a.Keep != c.want {
			t.Errorf("%s: %+v, want to keep the source: %t", name, a, c.want)
		}
	}
}

func TestACrashEndsTheProbationOfTheWholeSet(t *testing.T) {
	committed := func(st *workerapi.SessionState) { st.Verdict = migration.Commit }
	v := view(migration.Released, source(workerapi.StepStaged, committed), target(workerapi.StepReleased))
	if got := fate(Next(v)); got != reason.WaitsForProbation {
		t.Errorf("a healthy set: %s", got)
	}
	v.Mates.Crashed = true
	if got := fate(Next(v)); got != "stays" {
		t.Errorf("a healthy member beside one that waits for its restart: %s", got)
	}
}
