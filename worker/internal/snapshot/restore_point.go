package snapshot

import (
	"context"
	"errors"
	"os"

	"drover/engine/image"
	"drover/engine/lazy"
	"drover/internal/errs"
	"drover/internal/osfile"
	"drover/worker/internal/files"
	"drover/worker/internal/snapshot/points"
	"drover/worker/internal/tree/resources"
)

// pointImages are a restore point's images, assembled on tmpfs. If this host can use a filler, they omit the memory,
// which the filler reads from the point's file.
type pointImages struct {
	dir    *os.File
	lazily bool
	letGo  func() // detaches from the filler
	h      *resources.Host
	name   string
}

// assemble puts the images of a point together. The caller closes them.
func (x Restoration) assemble(ctx context.Context, name, cgroup string) (p *pointImages, err error) {
	h, from, m, fill := x.Host, x.From, x.Manifest, FillerOf(x.Host, name)
	p = &pointImages{h: h, name: name, letGo: func() {}}
	defer func() {
		if err != nil {
			p.close()
			err = errs.New(errs.KindOf(err), "put the images of a restore point together: %w", err)
		}
	}()
	if err := h.RemoveImages(name); err != nil {
		return p, err
	}
	if err := h.MakeImages(name); err != nil {
		return p, err
	}
	p.lazily = !m.Options.ShadowStack && len(m.Memory) > 0 && fill.Possible(ctx) == nil
	kept, images := points.Kept{Dir: files.Through(from.File), Key: from.key, Parts: m.Memory}, files.Through(from.images().File)
	if err := kept.Assemble(images, h.Images(name), p.lazily); err != nil {
		return p, err
	}
	if err := image.MapReservations(h.Images(name)); err != nil {
		return p, err
	}
	if p.lazily {
		if err := kept.ReadSmall(ctx); err != nil {
			return p, err
		}
		if p.letGo, err = fill.fillFrom(ctx, cgroup, kept, images); err != nil {
			return p, err
		}
	}
	p.dir, err = os.Open(h.Images(name))
	return p, err
}

// fillFrom starts a filler for a restore point's memory.
func (s Filler) fillFrom(ctx context.Context, cgroup string, kept points.Kept, images string) (letGo func(), err error) {
	none := func() {}
	index, err := kept.Index(images)
	if err != nil {
		return none, err
	}
	file, err := osfile.InMemory("drover-index")
	if err != nil {
		return none, err
	}
	defer file.Close()
	if err := errors.Join(lazy.WriteKey(file, kept.Key.Secret()), lazy.WriteIndex(file, index)); err != nil {
		return none, err
	}
	pages, err := kept.OpenPages() // read-only: the filler punches holes in a writable file
	if err != nil {
		return none, err
	}
	defer pages.Close()
	if letGo, err = s.Start(ctx, cgroup, lazy.Files{Index: file, Pages: pages}, false); err != nil {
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
