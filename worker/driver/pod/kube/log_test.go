package kube

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"drover/worker/driver/container/manager"
)

func TestAPodsLogMovesWholeAlsoIfItIsRotatedMeanwhile(t *testing.T) {
	c := manager.Container{Home: t.TempDir(), Pod: &manager.Pod{Logs: t.TempDir()}}
	log := filepath.Join(c.Pod.Logs, "10.log")
	if err := errors.Join(os.WriteFile(filepath.Join(c.Pod.Logs, "9.log"), []byte("earlier\n"), 0o600), os.WriteFile(log, []byte("1\n2"), 0o600)); err != nil {
		t.Fatal(err)
	}
	first, err := logSoFar(c)
	if err := errors.Join(err, AppendLog(c, []byte("\n3\n")), os.Rename(log, log+".20300101-000000"), os.WriteFile(log, []byte("4\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if last, err := LastLog(c); err != nil || string(first)+string(last) != "1\n2\n3\n4\n" {
		t.Errorf("it is %q and %q: %v", first, last, err)
	}
}
