package resources

import (
	"context"
	"errors"
	"os"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver/container/oci"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

// A tree has its own root (records.Place.Root) if it was started from an image or has moved with its --rootfs. That
// root is then copied like a volume. When the tree moves away, the root goes into the root cache, where the next
// incoming tree with the same --rootfs finds most of its files.

const (

	// Limits on an unpacked image's bytes and file names, and the disk space that unpacking must leave free.
	maxImageBytes = 64 << 30
	maxImageNames = 1_000_000
	imageReserve  = 256 << 20

	// unpacking is the suffix of the temporary directory into which ReadImage unpacks an image.
	unpacking = ".image"
)

// PrepareRoot creates the mount points that the tree needs in its root. If the root is to be received in a migration,
// it creates an empty directory for the root instead.
func (h *Host) PrepareRoot(s workload.Spec, p *records.Place) error {
	if p.AwaitsRoot() {
		return errors.Join(h.DropRoot(s.Name), os.Mkdir(p.Root, 0o700))
	}
	if err := h.makeMountPoints(p.Rooted(s), p); err != nil {
		return err
	}
	if p.Root != "" {
		p.Points = nil // they go with the root
	}
	return makeRoot(p.Rooted(s))
}

// UnpackImage unpacks an image into r's own root, and notes the image's defaults in its spec.
func (h *Host) UnpackImage(ctx context.Context, r *records.Record, from oci.Source) error {
	if err := os.Mkdir(r.Place.Root, 0o700); err != nil {
		return err
	}
	free, err := files.FreeAt(r.Place.Root)
	if err != nil {
		return err
	}
	most := oci.Limits{Bytes: min(free-imageReserve, maxImageBytes), Names: maxImageNames}
	config, err := oci.Unpack(ctx, from, r.Place.Root, most)
	r.Spec.Resolved = &workload.Resolved{Image: oci.DefaultsOf(config)}
	return err
}

// ReadImage notes an image's defaults in r's spec, and leaves r's root alone.
func (h *Host) ReadImage(ctx context.Context, r *records.Record, from oci.Source) error {
	apart := *r
	apart.Place.Root += unpacking // DropRoot removes it after a crash
	err := errors.Join(volumes.RemoveAll(apart.Place.Root), h.UnpackImage(ctx, &apart, from), volumes.RemoveAll(apart.Place.Root))
	if err == nil {
		r.Spec = apart.Spec
	}
	return err
}

// SimilarRoot opens a local directory that probably resembles an incoming root, or returns nil. Only blocks with
// identical content are reused.
func (h *Host) SimilarRoot(s workload.Spec) *os.File {
	dirs := []string{h.Roots.pathByRootfs(s)}
	for _, r := range h.Store.Others(s.Name) {
		if r.Spec.Rootfs == s.Rootfs && r.Place.Root != "" && r.State != records.Reserved {
			dirs = append(dirs, r.Place.Root)
		}
	}
	for _, name := range append(dirs, s.Rootfs) {
		if dir, err := os.Open(name + "/."); err == nil {
			return dir
		}
	}
	return nil
}

// CacheRoot puts the root of a tree that has moved away into the cache, in the place of an earlier one.
func (h *Host) CacheRoot(r records.Record) {
	if err := h.Roots.put(r.Place.Root, h.Roots.pathByRootfs(r.Spec)); err != nil {
		h.Log.Warn("a root is not cached: it is sent whole if it comes again", "workload", r.Spec.Name, "error", err)
	}
}

// RetireRoot moves an exited tree's root into the cache under the workload's name, because the tree's writes exist
// nowhere else. A root that was unpacked here for this tree is removed with its workload instead.
func (h *Host) RetireRoot(r records.Record) error {
	if _, image := oci.Find(r.Spec.Rootfs); image && !r.Place.AwaitsRoot() && r.Last == nil || r.Started.IsZero() || h.Drill {
		return nil
	}
	if err := h.Roots.put(r.Place.Root, h.Roots.pathByName(r.Spec.Name)); err != nil {
		return errs.New(errs.Failed, "keep the root of service %s: %w", r.Spec.Name, err).WithNext("move %s away", r.Place.Root)
	}
	return nil
}

// DropRoot removes a workload's own root. Earlier roots that SetRootAside has kept are not removed.
func (h *Host) DropRoot(name string) error {
	return errors.Join(volumes.RemoveAll(h.Store.Root(name)), volumes.RemoveAll(h.Store.Root(name)+unpacking))
}

// SetRootAside keeps the own root of a tree whose workload has gone on without it, as after a recovery. It may have writes
// that exist nowhere else, so it is listed and left to the user. Idempotent.
func (h *Host) SetRootAside(r records.Record) error {
	if entries, _ := os.ReadDir(r.Place.Root); len(entries) == 0 || r.Started.IsZero() || h.Drill {
		return nil
	}
	v, err := volumes.Incoming(workload.Volume{Host: r.Place.Root, Inside: "/"}, nil)
	if err == nil {
		err = h.ReceiveVolume(r.Spec.Name, &records.Place{}, &v, func() error { return nil })
	}
	if err != nil {
		return errs.New(errs.Failed, "keep the root of service %s: %w", r.Spec.Name, err).WithNext("move %s away", r.Place.Root)
	}
	return nil
}

// DropRootsAside removes the roots of a workload that are set aside.
func (h *Host) DropRootsAside(name string) error { return h.Asides.remove(h.Store.Root(name)) }

// makeRoot creates the mount points that a workload's root lacks: /proc, /dev and an empty /etc/hosts.
func makeRoot(s workload.Spec) error {
	if s.Rootfs == "" {
		return nil
	}
	root, err := os.OpenRoot(s.Rootfs)
	if err != nil {
		return errs.New(errs.Failed, "open the root of service %s: %w", s.Name, err)
	}
	defer root.Close()
	for _, dir := range []string{"proc", "dev"} {
		if err := root.MkdirAll(dir, 0o755); err != nil {
			return errs.New(errs.Failed, "make /%s in the root of service %s: %w", dir, s.Name, err)
		}
	}
	if err := root.MkdirAll("etc", 0o755); err == nil { // a tree can do without the file
		if f, err := root.OpenFile("etc/hosts", os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644); err == nil {
			f.Close()
		}
	}
	return nil
}
