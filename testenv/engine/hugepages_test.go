package engine_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"drover/engine/criu"
	"drover/internal/migration"
	"drover/internal/proc"
)

// library compiles a C file into a shared library, and returns its path.
func library(t testing.TB, source string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "library.so")
	if out, err := exec.Command("gcc", "-O1", "-Wall", "-shared", "-fPIC", "-o", path, source).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return path
}

// hugeCRIU runs criu as on a host with transparent_hugepage=always.
const hugeCRIU = `#!/bin/sh
LD_PRELOAD="/usr/local/lib/drover-testbed/shim.so /usr/local/lib/hugepages.so" exec /usr/sbin/criu "$@"
`

func TestHugePagesPutNoZerosAmongLazyPages(t *testing.T) {
	onHost(t, func() {
		t.Setenv("LD_PRELOAD", "/usr/local/lib/mixes.so")
		c := startClan(t)
		settings := func() (enabled []int) {
			for _, p := range c.look() {
				enabled = append(enabled, proc.Status(int(p.pid)).Int("THP_enabled"))
			}
			return enabled
		}
		before := settings()
		if !slices.Equal(before, []int{1, 0, 0, 0, 0}) {
			t.Fatalf("THP_enabled is %v", before)
		}
		h, memory := c.dump(migration.Dead)
		c.end(h)
		path := "/usr/local/bin/huge-criu"
		must(t, os.WriteFile(path, []byte(hugeCRIU), 0o755))
		c.e = criu.New(criu.Config{Path: path})
		c.finish(c.restore(migration.Running, memory))
		c.wantRunning()
		if after := settings(); !slices.Equal(after, before) {
			t.Errorf("THP_enabled was %v, and is %v", before, after)
		}
	}, "testdata/hugepages.c", "testdata/mixes.c")
}
