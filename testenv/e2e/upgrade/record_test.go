package upgrade

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/record"
	"drover/internal/protocol"
	"drover/testenv/cluster"
	"drover/testenv/release"
	"drover/testenv/release/kept"
)

const (
	recordDir = "/var/lib/drover-coordinator/record"
	all       = 1 << 62 // entries of a log
)

// recorded is the record in a stopped coordinator's directory, up to an index, as the code of a version reads it.
func recorded(t *testing.T, v version, dir string, until uint64) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), v.contents, "record", "-until", fmt.Sprint(until), dir)
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, complaint.String())
	}
	return string(out), err
}

// replayed is what the present source reads from a directory.
func replayed(t *testing.T, dir string) (text string, s record.State) {
	t.Helper()
	text, err := recorded(t, present, dir, all)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		t.Fatal(err)
	}
	return text, s
}

// sameToAll fails the test unless both versions read the same record from a stopped coordinator's disk. Once its format has risen above
// the old one's, that must refuse it.
func (f *fleet) sameToAll(t *testing.T, m *cluster.Member) {
	t.Helper()
	now, s := replayed(t, m.Path(recordDir))
	then, err := recorded(t, f.old, m.Path(recordDir), all)
	switch {
	case s.Level() > protocol.Previous:
		if err == nil || !strings.Contains(err.Error(), "too old") {
			t.Errorf("%s reads a record of format %d: %v", f.old.name, s.Format, err)
		}
	case err != nil:
		t.Error(err)
	default:
		if diff := cmp.Diff(then, now); diff != "" {
			t.Errorf("what %s has recorded is read in two ways (- %s, + %s):\n%s", m.Name, f.old.name, present.name, diff)
		}
	}
}

// sameOnAll stops the coordinators and fails the test unless all have the same record.
func (f *fleet) sameOnAll(t *testing.T) {
	t.Helper()
	until := f.status(t).Index
	f.lives(t)
	f.extendLog(t) // so that everybody has the log up to there
	for _, m := range f.Coordinators {
		f.stop(t, m)
	}
	first, err := recorded(t, present, f.Coordinators[0].Path(recordDir), until)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range f.Coordinators[1:] {
		other, err := recorded(t, present, m.Path(recordDir), until)
		if diff := cmp.Diff(first, other); diff != "" || err != nil {
			t.Errorf("the records of %s (-) and %s (+) differ: %v\n%s", f.Coordinators[0].Name, m.Name, err, diff)
		}
	}
}

// A leader of the present release may send an older coordinator a snapshot.
func TestThePreviousReleaseReadsTheSnapshotsOfThePresentSource(t *testing.T) {
	contents, err := release.Build(t.Context(), previous, "testenv/release/contents")
	if err != nil {
		t.Fatal(err)
	}
	old := version{name: previous[:7], contents: contents}
	dir := filepath.Join(kept.Unpack(t, previous, "coordinator"), recordDir)
	want, s := replayed(t, dir)
	snapshot := filepath.Join(dir, "snapshots", "1")
	if err := os.MkdirAll(snapshot, 0o700); err != nil {
		t.Fatal(err)
	}
	var state bytes.Buffer
	err = errors.Join(s.Save(&state), os.WriteFile(filepath.Join(snapshot, "state.bin"), state.Bytes(), 0o600),
		os.WriteFile(filepath.Join(snapshot, "meta.json"), fmt.Appendf(nil, `{"Index":%d}`, s.Index), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	got, err := recorded(t, old, dir, all)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%s reads another record from the snapshot than was written (-): %v\n%s", old.name, err, diff)
	}
}
