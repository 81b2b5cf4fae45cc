package engine_test

import (
	"os"
	"path/filepath"
	"testing"

	"drover/testenv/enginetest"
)

// An administrator may have set defaults for criu on the command line. None of them is meant for drover's trees.
func TestDefaultsOfCRIUOnTheHostChangeNoFinalState(t *testing.T) {
	onHost(t, func() {
		g := newGround(t)
		for name, lines := range map[string]string{"leave-stopped": "leave-stopped\n", "leave-running and others": "leave-running\nlazy-pages\nwork-dir /none\n"} {
			t.Run(name, func(t *testing.T) {
				home, own := t.TempDir(), filepath.Join(t.TempDir(), "criu.conf")
				t.Setenv("HOME", home)
				t.Setenv("CRIU_CONFIG_FILE", own)
				for _, file := range []string{"/etc/criu/default.conf", filepath.Join(home, ".criu/default.conf"), own} {
					must(t, os.MkdirAll(filepath.Dir(file), 0o755))
					must(t, os.WriteFile(file, []byte(lines), 0o644))
				}
				t.Cleanup(func() { must(t, os.Remove("/etc/criu/default.conf")) })
				enginetest.RunFinalStates(t, g)
			})
		}
	})
}
