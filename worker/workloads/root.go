package workloads

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/mirror"
	"drover/worker/oci"
	"drover/worker/volumes"
)

// A tree has its own root (place.Root) if it was started from an image or has moved with its --rootfs. That root is
// then copied like a volume. When the tree moves away, the root goes into the root cache, where the next incoming tree
// with that --rootfs finds most of its files.

const (
	// rootVolume is the root's number among a tree's volumes.
	rootVolume = 1_000_000
	// cacheRootsFor is how long a root stays in the cache.
	cacheRootsFor = 7 * 24 * time.Hour

	// Limits of an image, and what it must leave free of the disk.
	mostImageBytes = 64 << 30
	mostImageNames = 1_000_000
	imageReserve   = 256 << 20
)

func (s store) root(name string) string { return filepath.Join(s.home(name), "root") }
func (s store) rootCache() string       { return filepath.Join(s.dir, "roots") }

func (s store) cachedRoot(spec workload.Spec) string {
	return filepath.Join(s.rootCache(), fmt.Sprintf("%x", sha256.Sum256([]byte(spec.Rootfs))))
}

// rooted returns the spec with the directory that is the tree's root on this host.
func (p place) rooted(s workload.Spec) workload.Spec {
	s.Rootfs = cmp.Or(p.Root, s.Rootfs)
	return s
}

// awaitsRoot reports whether the tree's root is filled by a migration, mount points and all.
func (p place) awaitsRoot() bool { return p.Wanted != nil && p.Wanted.Root }

// prepareRoot makes what the tree's mounts need in its root, or the empty directory that the root comes into.
func (h *Host) prepareRoot(s workload.Spec, p *place) error {
	if p.awaitsRoot() {
		return errors.Join(h.dropRoot(s.Name), os.Mkdir(p.Root, 0o700))
	}
	if err := h.makeMountPoints(p.rooted(s), p); err != nil {
		return err
	}
	if p.Root != "" {
		p.Points = nil // they go with the root
	}
	return makeRoot(p.rooted(s))
}

// unpackImage unpacks an image into r's own root, and returns the spec completed from the image's configuration.
func (h *Host) unpackImage(ctx context.Context, r record, from oci.Source) (workload.Spec, error) {
	s := r.Spec
	if err := os.Mkdir(r.Place.Root, 0o700); err != nil {
		return s, err
	}
	free, err := freeAt(r.Place.Root)
	if err != nil {
		return s, err
	}
	most := oci.Limits{Bytes: min(free-imageReserve, mostImageBytes), Names: mostImageNames}
	config, err := oci.Unpack(ctx, from, r.Place.Root, most)
	if err != nil {
		return s, err
	}
	return oci.Complete(s, config, r.Place.Root)
}

// rootFiles returns an open root as a volume.
func rootFiles(dir *os.File) mirror.Volume {
	return mirror.Volume{Number: rootVolume, Dir: dir, Skip: nothing, About: mirror.Root}
}

// withSupplied adjusts the directories to copy to what the target wants.
func (l *lent) withSupplied(all []mirror.Volume) ([]mirror.Volume, error) {
	s := l.supplied()
	for i := range all {
		if all[i].Number == outputVolume {
			all[i].Skip = s.programs.Spare
		}
	}
	if s.root != nil {
		dir, err := duplicate(s.root)
		if err != nil {
			return all, err
		}
		all = append(all, rootFiles(dir))
	}
	return all, s.programs.Check()
}

// similarRoot opens a local directory that probably resembles an incoming root, or returns nil. Only blocks with
// identical content are reused.
func (h *Host) similarRoot(s workload.Spec) *os.File {
	dirs := []string{h.store.cachedRoot(s)}
	h.any(s.Name, func(r record) bool {
		if r.Spec.Rootfs == s.Rootfs && r.Place.Root != "" && r.State != reserved {
			dirs = append(dirs, r.Place.Root)
		}
		return false
	})
	for _, name := range append(dirs, s.Rootfs) {
		if dir, err := os.Open(name + "/."); err == nil {
			return dir
		}
	}
	return nil
}

// cacheRoot puts the root of a tree that has moved away into the cache, in the place of an earlier one.
func (h *Host) cacheRoot(r record) {
	if err := h.moveRoot(r, h.store.cachedRoot(r.Spec)); err != nil {
		h.log.Warn("a root is not cached: it is sent whole if it comes again", "workload", r.Spec.Name, "error", err)
	}
}

// retireRoot moves an exited tree's root into the cache under the workload's name, because the tree's writes exist
// nowhere else. A root that was unpacked here is removed with its workload instead.
func (h *Host) retireRoot(r record) error {
	if _, image := oci.Find(r.Spec.Rootfs); image && !r.Place.awaitsRoot() || r.Started.IsZero() || h.isDrill() {
		return nil
	}
	if err := h.moveRoot(r, filepath.Join(h.store.rootCache(), r.Spec.Name)); err != nil {
		return errs.New(errs.Failed, "keep the root of workload %s: %w", r.Spec.Name, err).WithNext("move %s away", r.Place.Root)
	}
	return nil
}

// moveRoot renames r's own root to the cache path to, replacing any earlier one.
func (h *Host) moveRoot(r record, to string) error {
	if files, _ := os.ReadDir(r.Place.Root); len(files) == 0 { // it has none, or this was done before
		return nil
	}
	h.roots.Lock()
	defer h.roots.Unlock()
	now := time.Now() // set first: a root with an old time would expire at once
	return errors.Join(os.MkdirAll(h.store.rootCache(), 0o700), volumes.RemoveAll(to),
		os.Chtimes(r.Place.Root, now, now), os.Rename(r.Place.Root, to))
}

// expireRoots removes old roots from the cache, until the Host is closed.
func (h *Host) expireRoots() {
	for {
		h.roots.Lock()
		entries, _ := os.ReadDir(h.store.rootCache())
		for _, e := range entries {
			if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > cacheRootsFor {
				if err := volumes.RemoveAll(filepath.Join(h.store.rootCache(), e.Name())); err != nil {
					h.log.Warn("an old root stays in the cache", "error", err)
				}
			}
		}
		h.roots.Unlock()
		select {
		case <-time.After(time.Hour):
		case <-h.ctx.Done():
			return
		}
	}
}

// dropRoot removes a workload's own root, and those that restores have set aside.
func (h *Host) dropRoot(name string) (all error) {
	entries, _ := os.ReadDir(h.store.home(name))
	for _, e := range entries {
		if dir := filepath.Join(h.store.home(name), e.Name()); strings.HasPrefix(dir, h.store.root(name)) {
			all = errors.Join(all, volumes.RemoveAll(dir))
		}
	}
	return all
}
