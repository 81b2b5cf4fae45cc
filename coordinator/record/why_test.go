package record

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

func TestAMigrationKeepsWhyItWasUndone(t *testing.T) {
	abort := step(migration.Copying, 1, migration.EvAbort)
	abort.Reason, abort.Next = "b has rebooted", "try again"
	for code, want := range map[string]string{"": reason.Uncoded, reason.HostRebooted: reason.HostRebooted} { // 0.1.0 has stored none
		abort.Code = code
		b := at(t, migration.Copying).do(abort)
		why := b.Migrations["m"].Why()
		if why.Code != want || why.Text != abort.Reason || why.Command != abort.Next || !why.Since.Equal(b.Migrations["m"].Since()) {
			t.Errorf("with the code %q: %+v", code, why)
		}
	}
}

func TestAMigrationThatWasResolvedSaysOnWhoseWord(t *testing.T) {
	b := at(t, migration.Committed)
	if why := b.Migrations["m"].Why(); why != (reason.Reason{}) {
		t.Errorf("a committed one has the reason %+v", why)
	}
	b.do(Resolve{Migration: "m", From: migration.Committed, Epoch: 2, Decision: api.TargetIsDead, Host: "b", Reason: "burnt"})
	if why := b.Migrations["m"].Why(); why.Code != reason.VouchedDead || why.Since.IsZero() {
		t.Errorf("got %+v", why)
	}
}

func TestWhatAMigrationWaitsForEndsWithItsPhase(t *testing.T) {
	b := at(t, migration.Committed)
	b.do(Format{To: 2})
	b.do(Note{Migration: "m", Phase: migration.Committed, Note: "b is silent", Code: reason.WaitsForProof, Since: epochZero})
	if m := b.Migrations["m"]; m.NoteCode != reason.WaitsForProof || !m.NoteSince.Equal(epochZero) {
		t.Errorf("it waits for %+v", m)
	}
	b.do(step(migration.Committed, 2, migration.EvReleased))
	if m := b.Migrations["m"]; m.Note != "" || m.NoteCode != "" || !m.NoteSince.IsZero() {
		t.Errorf("it still waits for %q (%s) since %s", m.Note, m.NoteCode, m.NoteSince)
	}
}

func TestWhenAPlanWasPausedIsKept(t *testing.T) {
	for format := 1; format <= 2; format++ {
		b := newBook(t)
		if format > 1 {
			b.do(Format{To: format})
		}
		b.do(PlanPut{Plan: api.Plan{Spec: api.PlanSpec{Name: "p"}, State: api.PlanRunning}}, PlanState{Name: "p", From: api.PlanRunning, To: api.PlanPaused})
		if p := b.Plans["p"]; p.Paused.IsZero() != (format == 1) {
			t.Errorf("in a record of format %d it was paused at %s", format, p.Paused)
		}
		b.do(PlanState{Name: "p", From: api.PlanPaused, To: api.PlanRunning})
		if p := b.Plans["p"]; !p.Paused.IsZero() {
			t.Errorf("it goes on, and was paused at %s", p.Paused)
		}
	}
}
