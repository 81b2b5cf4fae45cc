package worker

import (
	"os"
	"path/filepath"
	"testing"

	"drover/internal/protocol"
)

func TestOnlyReleasesBeforeThePreviousOneAreUnsupported(t *testing.T) {
	for number, want := range map[string]bool{"": true, "0.3.0": true, "0.4.0": false, protocol.CurrentRelease: false, "9.0.0": false} {
		if got := isUnsupported(number); got != want {
			t.Errorf("%q: got %t", number, got)
		}
	}
}

func TestADaemonIsKnownByItsFirstArgument(t *testing.T) {
	for line, want := range map[string]string{
		"/usr/bin/drover\x00worker\x00":                   "worker",
		"drover\x00coordinator\x00--config\x00c.yaml\x00": "coordinator",
		"drover\x00keeper\x00run\x00worker\x00":           "",
		"":                                                "",
	} {
		if got := roleOf(line); got != want {
			t.Errorf("%q: got %q", line, got)
		}
	}
}

func TestAnotherProgramIsNotAskedForItsVersion(t *testing.T) {
	if v, known := versionOf(t.Context(), os.Getpid()); known {
		t.Errorf("got %+v", v)
	}
}

func TestAHostWithoutAWorkerGetsNoStateDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	if all, err := readRecords(dir); err != nil || len(all) > 0 {
		t.Errorf("got %v, %v", all, err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the check has made the directory")
	}
}
