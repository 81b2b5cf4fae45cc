package docker

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestALogThatWasRotatedDuringARoundHasNoGap(t *testing.T) {
	staged, log := t.TempDir(), filepath.Join(t.TempDir(), "new"+logSuffix)
	stage := func(files map[string]string) {
		for suffix, line := range files {
			if err := os.WriteFile(filepath.Join(staged, "old"+logSuffix+suffix), []byte(line+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	stage(map[string]string{"": "d", ".1": "c", ".3": "b", ".4": "a"})
	l, err := beginLog(staged, log)
	if err != nil {
		t.Fatal(err)
	}
	stage(map[string]string{"": "e", ".1": "d", ".2": "c"})
	if err := l.replay(io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	for suffix, want := range map[string]string{"": "d\n", ".1": "c\n", ".2": "b\n", ".3": "a\n", ".4": ""} {
		if got, _ := os.ReadFile(log + suffix); string(got) != want {
			t.Errorf("the file %q has %q, not %q", suffix, got, want)
		}
	}
}
