package engine_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"drover/engine/criu"
	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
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

// mix puts one of every 256 lazy pages of a process into its images, so that its mappings have both kinds.
func mix(t *testing.T, dir string, pid uint64, memory copied) {
	t.Helper()
	space := image.Space{Kind: image.Process, ID: pid}
	id, entries, err := image.ReadPagemap(dir, space)
	must(t, err)
	dumped, err := os.ReadFile(filepath.Join(dir, image.PagesName(id)))
	must(t, err)
	must(t, errors.Join(os.Remove(filepath.Join(dir, image.PagesName(id))), os.Remove(filepath.Join(dir, image.PagemapName(space)))))
	w, err := image.NewPagemapWriter(dir, space, id)
	must(t, err)
	for _, e := range entries {
		for at := e.Addr; at < e.End(); at += image.PageSize {
			switch {
			case e.Flags&image.PEPresent != 0:
				must(t, w.Run(at, e.Flags, dumped[:image.PageSize]))
				dumped = dumped[image.PageSize:]
			case at/image.PageSize%256 == 0:
				page := make([]byte, image.PageSize)
				for r := range memory.Runs(pid, at, at+image.PageSize) {
					if r.Zero == 0 {
						copy(page, r.Data[at-r.Addr:])
					}
				}
				must(t, w.Run(at, image.PEPresent, page))
			default:
				must(t, w.Hole(at, e.Flags, 1))
			}
		}
	}
	must(t, w.Close())
}

// hugeCRIU runs criu as on a host with transparent_hugepage=always.
const hugeCRIU = `#!/bin/sh
LD_PRELOAD="/usr/local/lib/drover-testbed/shim.so /usr/local/lib/hugepages.so" exec /usr/sbin/criu "$@"
`

func TestHugePagesPutNoZerosAmongLazyPages(t *testing.T) {
	onHost(t, func() {
		t.Setenv("LD_PRELOAD", "/usr/local/lib/smallpages.so")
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
		for pid := range memory {
			mix(t, c.images.Name(), pid, memory)
		}
		path := "/usr/local/bin/huge-criu"
		must(t, os.WriteFile(path, []byte(hugeCRIU), 0o755))
		c.e = criu.New(criu.Config{Path: path})
		c.finish(c.restore(migration.Running, memory))
		c.wantRunning()
		if after := settings(); !slices.Equal(after, before) {
			t.Errorf("THP_enabled was %v, and is %v", before, after)
		}
	}, "testdata/hugepages.c", "testdata/smallpages.c")
}
