package criu

import (
	"errors"
	"os"
	"path/filepath"

	"drover/engine/image"
)

// withoutHugePages makes CRIU rebuild the processes of a lazy restore without transparent huge pages.
//
// CRIU writes the pages that the images have before it registers the mappings with a userfaultfd. A huge page of any size,
// from that write or from khugepaged, would put zeros where the filler has yet to put its pages. Neighbouring mappings merge
// at that stage, so every process is at risk. CRIU disables huge pages only if the images have a parent (maybe_disable_thp
// in criu/mem.c), so they get an empty one. It restores each process's own setting after the registration, from which on the
// kernel makes no huge page over missing ones.
//
// Starting CRIU with PR_SET_THP_DISABLE would not do: the flag belongs to the address space of its parent, which also starts
// trees, and khugepaged would never learn of the restored processes.
func withoutHugePages(dir string) error {
	spaces, err := image.Spaces(dir)
	if err != nil {
		return err
	}
	parent := filepath.Join(dir, "parent")
	if info, err := os.Lstat(parent); err == nil && !info.IsDir() {
		return nil // a link to a real parent
	}
	if err := errors.Join(os.RemoveAll(parent), os.Mkdir(parent, 0o700)); err != nil {
		return err
	}
	empty := image.Space{Kind: image.Process}
	w, err := image.NewPagemapWriter(parent, empty, 1)
	if err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	for _, s := range spaces {
		if s.Kind != image.Process {
			continue
		}
		if err := os.Link(filepath.Join(parent, image.PagemapName(empty)), filepath.Join(parent, image.PagemapName(s))); err != nil {
			return err
		}
	}
	return nil
}
