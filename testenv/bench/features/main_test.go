package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/testenv/bench/report"
	"drover/testenv/bench/sample"
)

func TestARunUpdatesWhatIsDueAndKeepsTheRest(t *testing.T) {
	dir, then, now := t.TempDir(), report.Origin{Commit: "old"}, report.Origin{Commit: "new"}
	old, fresh := []sample.Figure{sample.Of("pause", "ms", 9)}, []sample.Figure{sample.Of("pause", "ms", 1, 2)}
	prints := "echo '" + fresh[0].String() + "'"
	want := []report.Measurement{
		{Name: "fails", Command: prints + "; false", Origin: then, Figures: old},
		{Name: "silent", Command: "true", Origin: then, Figures: old},
		{Name: "due", Command: prints, Origin: then, Figures: old},
		{Name: "done", Command: prints, Origin: now, Figures: old},
		{Name: "profile", Command: prints, Once: true, Origin: then, Figures: old},
	}
	if err := report.Write(dir, report.Report{Features: want}); err != nil {
		t.Fatal(err)
	}
	run := func(complaint string, names ...string) {
		t.Helper()
		if err := update(dir, names, now); (err == nil) != (complaint == "") || err != nil && !strings.Contains(err.Error(), complaint) {
			t.Errorf("%v: got %v, want %q", names, err, complaint)
		}
		if got, err := report.Read(dir); err != nil || !cmp.Equal(got.Features, want) {
			t.Errorf("%v: %v, %s", names, err, cmp.Diff(want, got.Features))
		}
	}
	run("typo", "due", "typo")
	want[2].Origin, want[2].Figures = now, fresh
	run("silent")
	want[3].Figures = fresh
	run("", "done")
}
