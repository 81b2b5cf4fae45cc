package snapshot

import (
	"context"
	"errors"
	"os"
	"slices"

	"golang.org/x/sync/errgroup"

	"drover/engine/filler"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/points"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/restore"
)

// pointImages are a restore point's images, assembled on tmpfs. If this host can use a filler, they omit the memory,
// which the filler reads from the point's file.
type pointImages struct {
	dir    *os.File
	lazily bool
	letGo  func() // detaches from the filler
	h      *resources.Host
	name   string
	kept   points.Kept
	stored string // the point's own images
}

// bring is BringFiles. For a restore point it assembles the images meanwhile, which the caller closes; else they are nil.
func (x Restoration) bring(ctx context.Context, r *records.Record, u *resources.Undo) (*pointImages, error) {
	if !x.Manifest.Point {
		return nil, x.BringFiles(ctx, r, u)
	}
	p := &pointImages{
		h: x.Host, name: r.Spec.Name, letGo: func() {}, stored: files.Through(x.From.images().File),
		kept:   points.Kept{Dir: files.Through(x.From.File), Key: x.From.key, Parts: x.Manifest.Memory},
		lazily: x.Lazy && !x.Manifest.Options.ShadowStack && len(x.Manifest.Memory) > 0,
	}
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return x.BringFiles(ctx, r, u) })
	both.Go(func() error {
		if err := p.assemble(ctx); err != nil {
			return workerapi.Unrestorable(errs.New(errs.KindOf(err), "put the images of a restore point together: %w", err))
		}
		return nil
	})
	if err := both.Wait(); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *pointImages) assemble(ctx context.Context) error {
	if err := p.h.RemoveImages(p.name); err != nil {
		return err
	}
	if err := p.h.MakeImages(p.name); err != nil {
		return err
	}
	if p.lazily { // the images have all pages of a tree that has locked its memory, and a filler would wait in vain
		var err error
		if p.lazily, err = omitsPages(p.stored); err != nil {
			return err
		}
	}
	if err := p.kept.AssembleContext(ctx, p.stored, p.h.Images(p.name), p.lazily); err != nil {
		return err
	}
	if err := image.MapReservations(p.h.Images(p.name)); err != nil || !p.lazily {
		return err
	}
	return p.kept.ReadSmall(ctx)
}

// omitsPages reports whether the images leave any page of a process to a filler.
func omitsPages(images string) (omits bool, err error) {
	all, err := pageRanges(images)
	for s, entries := range all {
		isOmitted := func(e image.Entry) bool { return e.Flags&image.PEPresent == 0 && e.Flags&image.PELazy != 0 }
		omits = omits || s.Kind == image.Process && slices.ContainsFunc(entries, isOmitted)
	}
	return omits, err
}

// open makes the images ready for the restore of a tree in that cgroup.
func (p *pointImages) open(ctx context.Context, cgroup string) (err error) {
	if p.lazily {
		if p.letGo, err = p.startFiller(ctx, cgroup); err != nil {
			return errs.New(errs.KindOf(err), "start reading the memory of a restore point: %w", err)
		}
	}
	p.dir, err = os.Open(p.h.Images(p.name))
	return err
}

// startFiller starts a filler for a restore point's memory.
func (p *pointImages) startFiller(ctx context.Context, cgroup string) (letGo func(), err error) {
	none := func() {}
	kept := p.kept
	index, err := kept.Index(p.stored)
	if err != nil {
		return none, err
	}
	file, err := osfile.InMemory("drover-index")
	if err != nil {
		return none, err
	}
	defer file.Close()
	if err := errors.Join(filler.WriteKey(file, kept.Key.Secret()), filler.WriteIndex(file, index)); err != nil {
		return none, err
	}
	pages, err := kept.OpenPages() // read-only: the filler punches holes in a writable file
	if err != nil {
		return none, err
	}
	defer pages.Close()
	if letGo, err = restore.FillerOf(p.h, p.name).Start(ctx, cgroup, filler.Files{Index: file, Pages: pages}, false); err != nil {
		return none, err
	}
	return letGo, nil
}

// close removes the images. The filler keeps running if the tree was restored.
func (p *pointImages) close() {
	p.letGo()
	if p.dir != nil {
		p.dir.Close()
	}
	if err := p.h.RemoveImages(p.name); err != nil {
		p.h.Log.Error("cannot remove a restored workload's images", "workload", p.name, "error", err)
	}
}
