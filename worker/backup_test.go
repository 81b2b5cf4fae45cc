package worker

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

func TestOnlyACompleteBackupCountsAndRemovesOlderOnes(t *testing.T) {
	s, at := &backupStore{Dir: t.TempDir()}, time.Date(2026, 1, 1, 0, 30, 0, 0, time.UTC)
	add := func(hour int, offset int64, data string, last bool) error {
		_, err := s.Add(workerapi.BackupPiece{
			Cluster: "home", Time: at.Add(time.Duration(hour) * time.Hour), Offset: offset, Data: []byte(data), Last: last,
			Keep: retention.Rule{{For: 90 * time.Minute}},
		})
		return err
	}
	has := func(backups int, latest string) {
		t.Helper()
		all, _ := filepath.Glob(filepath.Join(s.Dir, "home", "2*"+suffix))
		if got, err := os.ReadFile(filepath.Join(s.Dir, "home", latestName)); len(all) != backups || string(got) != latest {
			t.Errorf("there are %v, and the latest has %q: %v", all, got, err)
		}
	}
	for _, err := range []error{add(0, 0, "a", true), add(1, 0, "b", true), add(9, 0, "c", false)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if add(9, 5, "gap", true) == nil {
		t.Error("a piece is taken out of turn")
	}
	has(2, "b")
	if err := add(9, 1, "d", true); err != nil {
		t.Fatal(err)
	}
	has(1, "cd")
}
