package resources

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

// withRows returns the record of a workload whose volume dir was there before it, and has the file rows.
func withRows(t *testing.T, name, dir string) records.Record {
	t.Helper()
	must(t, os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "rows"), []byte("first"), 0o600))
	v := workload.Volume{Host: dir, Inside: dir}
	return records.Record{
		Spec: workload.Spec{Name: name, Volumes: []workload.Volume{v}}, State: workload.Exited, Started: time.Now().UTC(),
		Place: records.Place{Volumes: []volumes.Volume{{Volume: v}}},
	}
}

func must(t *testing.T, all ...error) {
	t.Helper()
	if err := errors.Join(all...); err != nil {
		t.Fatal(err)
	}
}

// hasOnly checks that the named directory is the only one at or beside dir, and has the first rows.
func hasOnly(t *testing.T, dir, suffix string) {
	t.Helper()
	all, _ := filepath.Glob(dir + "*")
	if rows, _ := os.ReadFile(dir + suffix + "/rows"); len(all) != 1 || string(rows) != "first" {
		t.Fatalf("there are %q, and %s has %q", all, dir+suffix, rows)
	}
}

func TestMovesBackAndForthLeaveOneOutdatedCopy(t *testing.T) {
	h, dir := hostIn(t, t.TempDir()), filepath.Join(t.TempDir(), "db")
	r := withRows(t, "db", dir)
	for range 3 {
		must(t, h.TearDown(t.Context(), r.Spec, r.Place, MoveAway, nil), h.TearDown(t.Context(), r.Spec, r.Place, MoveAway, nil))
		hasOnly(t, dir, ".drover-moved")
		v, err := volumes.Incoming(r.Spec.Volumes[0], nil)
		must(t, err, v.Receive(), os.WriteFile(dir+"/rows", []byte("later"), 0o600))
		r.Place.Volumes = []volumes.Volume{v}
		if old, _ := OutdatedOn(h).Latest(dir); old.Path != dir+".drover-moved" {
			t.Fatalf("a move back would reuse %+v", old)
		}
	}
}

func TestWhatARestoreHasSetAsideDoesNotReturnToItsPath(t *testing.T) {
	h, dir := hostIn(t, t.TempDir()), filepath.Join(t.TempDir(), "db")
	r := withRows(t, "db", dir)
	v, err := volumes.Incoming(r.Spec.Volumes[0], nil)
	must(t, err, v.Receive())
	v.Earlier = true
	must(t, h.TearDown(t.Context(), r.Spec, records.Place{Volumes: []volumes.Volume{v}}, MoveAway, nil))
	hasOnly(t, dir, ".drover-moved")
}

func TestAVolumeInCommonLeavesItsPathWithItsLastUserAndReturnsWithAny(t *testing.T) {
	h, dir := hostIn(t, t.TempDir()), filepath.Join(t.TempDir(), "db")
	first, second, outdated := withRows(t, "first", dir), withRows(t, "second", dir), OutdatedOn(h)
	first.Outlived = true
	must(t, h.Store.Put(first), h.Store.Put(second), outdated.Outlive(first))
	hasOnly(t, dir, "")
	second.Outlived = true
	must(t, h.Store.Put(second), outdated.Outlive(first), outdated.Outlive(second), outdated.Outlive(first))
	hasOnly(t, dir, ".drover-moved")
	must(t, outdated.Reinstate(&second), outdated.Outlive(first))
	hasOnly(t, dir, "")
}

func TestOldDataReplacesNoFiles(t *testing.T) {
	h, dir := hostIn(t, t.TempDir()), filepath.Join(t.TempDir(), "db")
	r := withRows(t, "db", dir)
	must(t, h.TearDown(t.Context(), r.Spec, r.Place, MoveAway, nil))
	other := withRows(t, "other", dir)
	must(t, os.Rename(dir+"/rows", dir+"/others"), h.Store.Put(other))
	if err := OutdatedOn(h).PutBack("db", []string{dir}); errs.KindOf(err) != errs.Conflict {
		t.Fatalf("with another service there: %v", err)
	}
	must(t, h.Store.Put(other.Left(1)), OutdatedOn(h).PutBack("db", []string{dir}))
	if !files.Exists(dir+"/rows") || !files.Exists(dir+".drover-set-aside/others") || files.Exists(OutdatedOn(h).file()) {
		t.Error("the old data is not back, or what was in its place is not set aside")
	}
}

func TestARenameThatACrashHasInterruptedIsFinishedUnlessTheVolumeIsBack(t *testing.T) {
	for suffix, isBack := range map[string]bool{".drover-moved": false, "": true} {
		h, dir := hostIn(t, t.TempDir()), filepath.Join(t.TempDir(), "db")
		if r := withRows(t, "db", dir); isBack {
			must(t, h.Store.Put(r))
		}
		planned := OutdatedCopy{From: dir, Path: dir + ".drover-moved", Workload: "db", Pending: true}
		must(t, OutdatedOn(h).saveLocked([]OutdatedCopy{planned}), OutdatedOn(h).Finish())
		hasOnly(t, dir, suffix)
	}
}
