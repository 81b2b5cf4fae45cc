package record

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// surveyed reads "STATE EPOCH [STEP [VERDICT]]" as what a host has of w, and of its migration m from a to b.
func surveyed(role migration.Role, text string, shared bool) (s workerapi.Survey) {
	st, p := workload.Status{Name: "w", Spec: spec("w")}, workerapi.Part{Migration: "m", Source: "a", Target: "b", Epoch: 1}
	verdict := ""
	if _, _ = fmt.Sscan(text, &st.State, &st.Epoch, &p.Step, &verdict); st.State != "" {
		s.Workloads = append(s.Workloads, st)
	}
	p.Verdict = map[string]migration.Verdict{"commit": migration.Commit, "abort": migration.Abort}[verdict]
	if p.Role, p.Spec = role, spec("w"); shared {
		p.Spec.Volumes = []workload.Volume{{Host: "/srv", Inside: "/srv", Shared: true}}
	}
	if p.Step != "" {
		s.Parts = append(s.Parts, p)
	}
	return s
}

func TestARebuildFollowsTheHostsWhateverTheRecordSaw(t *testing.T) {
	commit := step(migration.Admitted, 1, migration.EvBegin, migration.EvFreeze, migration.EvStaged, migration.EvHeld,
		migration.EvCommit)
	abort := step(migration.Admitted, 1, migration.EvAbort)
	for _, c := range []struct {
		what, a, b, want string
		phase            migration.Phase
	}{
		{"nothing has happened", "running 1", "", "a 1 started", ""},
		{"it has moved", "fenced 2", "running 2", "b 2 started", ""},
		{"it has moved and come back", "running 3", "", "a 3 started", ""},
		{"it has moved to the lost site", "", "off", "a 100001 lost", ""},
		{"nobody has heard a verdict", "held 1 staged", "held 1 held", "a 1 started", migration.Aborted},
		{"the source has heard ABORT", "running 1 undone abort", "held 1 held", "a 1 started", migration.Aborted},
		{"the source has heard COMMIT", "held 1 staged commit", "held 1 held", "b 2 started", migration.Committed},
		{"the target runs", "held 1 staged", "running 2 released commit", "b 2 started", migration.Committed},
		{"the source is dead", "", "running 2 released commit", "b 2 started", migration.Released},
		{"the source has finished, the target has rebooted", "fenced 2 done commit", "lost 2 failed commit", "b 2 started", migration.Released},
		{"the target has finished", "held 1 staged", "running 2", "b 2 started", migration.Released},
		{"the target has finished, and rebooted", "held 1 staged", "lost 2", "b 2 started", migration.Released},
		{"both have rebooted", "lost 1 failed commit", "lost 2 failed commit", "b 2 started", migration.Committed},
		{"the target is off", "held 1 staged commit", "off", "a 3 started", migration.Reclaimed},
		{"shared files, the target is off", "held 1 staged", "off", "b 2 started", migration.Committed},
		{"it was aborted, then recovered on the target", "migrating 1 open", "running 2 undone abort", "b 2 started", ""},
		{"it has gone on without its source", "held 1 staged", "running 7", "b 7 started", ""},
	} {
		for i, saw := range [][]Change{nil, {admit("m")}, {admit("m"), commit}, {admit("m"), abort}} {
			b, surveys := settled(t).do(Format{To: 3}).do(saw...), map[string]workerapi.Survey{}
			shared := strings.HasPrefix(c.what, "shared")
			if surveys["a"] = surveyed(migration.Source, c.a, shared); c.b != "off" {
				surveys["b"] = surveyed(migration.Target, c.b, shared)
			}
			_, err := b.Rebuild("c1", Rebuilt{Generation: 1, Off: []string{"b", "c"}}, Findings{Surveys: surveys})
			w := b.Workloads["w"]
			got, phase := fmt.Sprintf("%s %d %s", w.Owner, w.Epoch, w.Life), b.Migrations[w.Migration].Phase
			if err != nil || got != c.want || phase != c.phase || b.Migrations[w.Migration].Reconstructed() != (phase != "") {
				t.Errorf("%s, record %d: got %s %s (%v), want %s %s", c.what, i, got, phase, err, c.want, c.phase)
			}
		}
	}
}

// The source was down when probation ended, and the target has served until it went down too.
func TestARebuildDoesNotPutAMoveOnProbationAgain(t *testing.T) {
	for _, off := range [][]string{{"c"}, {"b", "c"}} {
		b := settled(t).do(Format{To: 3}, admit("m"),
			step(migration.Admitted, 1, migration.EvBegin, migration.EvFreeze, migration.EvStaged, migration.EvHeld, migration.EvCommit, migration.EvReleased),
			Note{Migration: "m", Phase: migration.Released, ProbationOver: true})
		surveys := map[string]workerapi.Survey{
			"a": surveyed(migration.Source, "lost 1 failed commit", false), "b": surveyed(migration.Target, "lost 2 failed commit", false),
		}
		delete(surveys, off[0])
		_, err := b.Rebuild("c1", Rebuilt{Generation: 1, Off: off}, Findings{Surveys: surveys})
		if m := b.Migrations["m"]; err != nil || !m.ProbationOver || b.Workloads["w"].Owner != "b" {
			t.Errorf("with %v off, a RECLAIM can take back what the target has written: %+v, %v", off, m, err)
		}
	}
}

func TestATakeoverKnowsThatAMovesProbationMayBeOver(t *testing.T) {
	got, err := New().Reconstruct("w", map[string]workerapi.Survey{
		"a": surveyed(migration.Source, "lost 1 failed commit", false), "b": surveyed(migration.Target, "lost 2 failed commit", false),
	}, nil, "ada", time.Now())
	if err != nil || got.Workload.Owner != "b" || got.Migration == nil || !got.Migration.Reconstructed() {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestARebuildTrustsNoLeaseAndNoHeldOutput(t *testing.T) {
	p := minutely()
	p.HoldOutput, p.Lease = true, 15*time.Second
	b := settled(t).do(Format{To: 3}, WorkloadProtect{Name: "w", Protection: p},
		OutputHold{Name: "w", Epoch: 1, Hosts: []string{"b"}})
	before := b.Workloads["w"].Lease.ID
	b.do(LeaseConfirm{Name: "w", ID: before})
	_, err := b.Rebuild("c1", Rebuilt{}, Findings{Surveys: map[string]workerapi.Survey{"a": surveyed(migration.Source, "running 1", false)}})
	if w := b.Workloads["w"]; err != nil || w.Output != nil || w.Lease.Confirmed || w.Lease.ID <= before {
		t.Errorf("got %+v, %+v, %v", w.Output, w.Lease, err)
	}
}

func TestARebuildTakesAHostsDecisionsFromThatHost(t *testing.T) {
	b, survey := settled(t), surveyed(migration.Source, "running 1", false)
	survey.Decisions.Stay = []string{"/root"}
	_, err := b.Rebuild("c1", Rebuilt{}, Findings{Surveys: map[string]workerapi.Survey{"a": survey}})
	if got := b.Hosts["a"].Decisions; err != nil || got.Sum() != survey.Decisions.Sum() {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestARebuildDoubtsTheFilesOfAnOwnerThatItHasNotFound(t *testing.T) {
	for has, want := range map[string]bool{"": true, "lost 1": false, "running 1": false} {
		b := settled(t).do(Format{To: 4})
		_, err := b.Rebuild("c1", Rebuilt{}, Findings{Surveys: map[string]workerapi.Survey{"a": surveyed(migration.Source, has, false)}})
		if got := b.Workloads["w"].FilesUnsure; err != nil || got != want {
			t.Errorf("its owner has %q: %t, %v", has, got, err)
		}
	}
}

func TestARebuildTakesHowAWorkloadHasEndedFromItsOwner(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	stop := workload.End{At: at, Cause: workload.StoppedBy, By: "operator:ann"}
	for what, c := range map[string]struct {
		state      workload.State
		said, want *workload.End
	}{
		"it is still stopped": {workload.Exited, &workload.End{At: at, Cause: workload.StoppedBy}, &stop},
		"it runs again":       {workload.Running, nil, nil},
		"it is being restarted": {
			workload.Exited, &workload.End{At: at.Add(time.Hour), Cause: workload.Crashed, Armed: true, Restarting: true},
			&workload.End{At: at.Add(time.Hour), Cause: workload.Crashed, Armed: true, Restarting: true},
		},
		"its host has booted": {
			workload.Lost, &workload.End{At: at.Add(time.Hour), Cause: workload.HostDown},
			&workload.End{At: at.Add(time.Hour), Cause: workload.HostDown},
		},
	} {
		b := settled(t).do(Format{To: 4}, WorkloadExited{Name: "w", Epoch: 1, At: at, End: &stop})
		st := workload.Status{Name: "w", Spec: spec("w"), Epoch: 1, State: c.state, End: c.said}
		_, err := b.Rebuild("c1", Rebuilt{}, Findings{Surveys: map[string]workerapi.Survey{"a": {Workloads: []workload.Status{st}}}})
		if got := b.Workloads["w"].End; err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: its end is %v, want %v: %v", what, got, c.want, err)
		}
	}
}
