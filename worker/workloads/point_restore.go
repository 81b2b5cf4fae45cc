package workloads

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/lazy"
	"drover/internal/errs"
	"drover/worker/network"
	"drover/worker/points"
	"drover/worker/tree"
)

// pointImages are a restore point's images, assembled on tmpfs. If this host can use a filler, they omit the memory,
// which the filler reads from the point's file.
type pointImages struct {
	dir    *os.File
	lazily bool
	letGo  func() // detaches from the filler
	h      *Host
	name   string
}

// assemble puts the images of a point together. The caller closes them.
func (s *reservation) assemble(ctx context.Context, from *checkpointDir, m manifest) (p *pointImages, err error) {
	p = &pointImages{h: s.h, name: s.e.name, letGo: func() {}}
	defer func() {
		if err != nil {
			p.close()
			err = errs.New(errs.KindOf(err), "put the images of a restore point together: %w", err)
		}
	}()
	if err := s.h.removeImages(s.e.name); err != nil {
		return p, err
	}
	if err := s.h.makeImages(s.e.name); err != nil {
		return p, err
	}
	p.lazily = !m.Options.ShadowStack && len(m.Memory) > 0 && s.Fills(ctx) == nil
	kept, images := points.Kept{Dir: through(from.file), Key: from.key, Parts: m.Memory}, through(from.images().file)
	if err := kept.Assemble(images, s.Images(), p.lazily); err != nil {
		return p, err
	}
	if err := image.MapReservations(s.Images()); err != nil {
		return p, err
	}
	if p.lazily {
		if p.letGo, err = s.fillFrom(ctx, kept, images); err != nil {
			return p, err
		}
	}
	p.dir, err = os.Open(s.Images())
	return p, err
}

// through returns a path to an open directory that stays valid if it is renamed.
func through(dir *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", dir.Fd()) }

// fillFrom starts a filler for a restore point's memory.
func (s *reservation) fillFrom(ctx context.Context, kept points.Kept, images string) (letGo func(), err error) {
	none := func() {}
	index, err := kept.Index(images)
	if err != nil {
		return none, err
	}
	fd, err := unix.MemfdCreate("drover-index", unix.MFD_CLOEXEC)
	if err != nil {
		return none, err
	}
	file := os.NewFile(uintptr(fd), "drover-index")
	defer file.Close()
	if err := errors.Join(lazy.WriteKey(file, kept.Key.Secret()), lazy.WriteIndex(file, index)); err != nil {
		return none, err
	}
	pages, err := kept.OpenPages() // read-only: the filler punches holes in a writable file
	if err != nil {
		return none, err
	}
	defer pages.Close()
	if letGo, err = s.Fill(ctx, lazy.Files{Index: file, Pages: pages}, false); err != nil {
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
	if err := p.h.removeImages(p.name); err != nil {
		p.h.log.Error("cannot remove a restored workload's images", "workload", p.name, "error", err)
	}
}

// reach opens the network of a tree that was restored. The connections that it had in its restore point are closed;
// their peers are told in the background.
func (h *Host) reach(ctx context.Context, r record) error {
	err := h.unfence(ctx, r.Spec)
	if err != nil || !r.Options.ClosedTCP || r.Spec.Link == network.Nowhere {
		return err
	}
	log := h.log.With("workload", r.Spec.Name)
	peers, err := image.Connections(h.images(r.Spec.Name))
	if err != nil {
		log.Warn("idle clients are not told that their connections have ended", "error", err)
		return nil
	}
	h.tasks.Go(func() {
		if err := network.ResetPeers(h.ctx, h.netns(r.Spec), peers); err != nil && h.ctx.Err() == nil {
			log.Warn("idle clients may not know that their connections have ended", "error", err)
		}
	})
	return nil
}

// Intervals for polling the filler while the tree is held and while it runs.
const (
	lookHeld    = time.Millisecond
	lookRunning = 50 * time.Millisecond
)

// vouched waits until the filler confirms that it has every page, so that the tree may run.
func (s *reservation) vouched(ctx context.Context) error {
	return s.awaitFilling(ctx, lookHeld, func(f tree.Filling, still time.Duration) (enough bool, err error) {
		if still >= tree.StillFor {
			err = errs.New(errs.Failed, "%s", standsStill(f, still))
		}
		return f.All > 0, err
	})
}

// hearsWithin is how long the engine may take to receive the filler's confirmation.
const hearsWithin = 10 * time.Second

// commitVouched releases a tree after the filler's confirmation. The engine may receive that later than the worker, and
// until then refuses harmlessly with errs.Conflict, so this retries.
func commitVouched(ctx context.Context, hold engine.Hold) error {
	for begun := time.Now(); ; {
		_, err := commit(ctx, hold)
		if err == nil || errs.KindOf(err) != errs.Conflict || time.Since(begun) > hearsWithin {
			return err
		}
		select {
		case <-time.After(lookHeld):
		case <-ctx.Done():
			return err
		}
	}
}

// awaitFilling polls the filler until it finishes or fails, or look returns true or an error. look gets the time since
// the last progress.
func (s *reservation) awaitFilling(ctx context.Context, every time.Duration, look func(f tree.Filling, still time.Duration) (enough bool, err error)) error {
	var still tree.Stillness
	for {
		f, err := s.Filling()
		if kind := errs.KindOf(err); err != nil && (kind == errs.Failed || kind == errs.NotFound) {
			return err
		}
		if err == nil && f.Over {
			return nil
		}
		if err == nil {
			if enough, err := look(f, still.LookAt(f, time.Now())); enough || err != nil {
				return err
			}
		}
		select {
		case <-time.After(every):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// filled waits until the filler has finished or failed.
func (s *reservation) filled(ctx context.Context) error {
	return s.awaitFilling(ctx, lookRunning, func(tree.Filling, time.Duration) (bool, error) { return false, nil })
}

func standsStill(f tree.Filling, lasts time.Duration) string {
	return fmt.Sprintf("its filler stands still: not one page in %s, after %d of %d MiB", lasts.Round(time.Second), f.Done>>20, f.All>>20)
}

// watchFilling shows a stalled filler in the workload's status, until filling ends. Unlike in a migration the tree is
// not killed: there is no source to reclaim, and the filler continues when the restore point's disk responds.
func (h *Host) watchFilling(e *entry) {
	ails := false
	_ = (&reservation{h: h, e: e}).awaitFilling(h.ctx, lookRunning, func(f tree.Filling, still time.Duration) (bool, error) {
		switch stands := still >= tree.StillFor; {
		case stands && !ails:
			what := standsStill(f, still)
			h.log.Error("a restored tree does not get its memory", "workload", e.name, "error", what)
			h.setTrouble(e, what+fmt.Sprintf("; see the disk that has its restore point, or begin again: `drover stop %s`, `drover recover %s`", e.name, e.name))
		case !stands && ails:
			h.setTrouble(e, "")
		default:
			return false, nil
		}
		ails = !ails
		return false, nil
	})
	if ails {
		h.setTrouble(e, "")
	}
}

// Filled waits until a restored workload's filler has finished or failed. Until then its restore point must not change.
func (h *Host) Filled(name string) {
	_ = (&reservation{h: h, e: h.entry(name)}).filled(h.ctx) // the keeper kills the tree if the filler fails
}
