package engine_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/model/migration"
)

// TestATreeThatRanOnIsRestoredWithAFileWhoseNameIsGone keeps the file's name of the hold by a further link.
func TestATreeThatRanOnIsRestoredWithAFileWhoseNameIsGone(t *testing.T) {
	onHost(t, func() {
		m := startMisfit(t, failureCase{misfit: "lost name"})
		opts := engine.Options{LinkRemap: true}
		h, err := m.e.Dump(t.Context(), engine.DumpRequest{Tree: m.tree, Options: opts, Images: m.images, FinalState: migration.Running})
		must(t, err)
		links, err := image.LinkRemaps(m.images.Name())
		must(t, err)
		if len(links) != 1 {
			t.Fatalf("the dump has made %q", links)
		}
		const kept = "/root/kept"
		must(t, os.Link(links[0], kept))
		_, err = h.Commit(t.Context())
		must(t, err)
		if _, err := os.Lstat(links[0]); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is left in a tree that runs on: %v", links[0], err)
		}

		must(t, m.e.Kill(t.Context(), m.tree))
		eventually(t, "the tree has ended", func() bool { _, err := os.Stat(fmt.Sprintf("/proc/%d", m.tree.Pid)); return err != nil })
		must(t, os.Rename(kept, links[0]))
		h, err = m.e.Restore(t.Context(), engine.RestoreRequest{Images: m.images, Options: opts, Cgroup: m.tree.Cgroup})
		must(t, err)
		m.tree.Pid = h.Pid()
		_, err = h.Commit(t.Context())
		must(t, err)
		if !m.hasOpen(t, "/root/misfit-other") {
			t.Error("the restored tree does not have the file open")
		}
	})
}

// hasOpen says whether the root has that file open, by whatever name.
func (m *misfitTree) hasOpen(t *testing.T, path string) bool {
	t.Helper()
	want, err := os.Stat(path)
	must(t, err)
	open, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", m.tree.Pid))
	must(t, err)
	return slices.ContainsFunc(open, func(fd string) bool {
		file, err := os.Stat(fd)
		return err == nil && os.SameFile(file, want)
	})
}
