package criu

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/engine"
	"drover/engine/conns"
	"drover/engine/filler"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// The second part of a restore waits for the images, checks them, and makes what CRIU is to inherit.

// prepare readies CRIU for its request, and returns the files that it has got since its start.
func (r *restore) prepare(ctx context.Context, req *engine.RestoreRequest, given []*rpc.InheritFd) ([]*rpc.InheritFd, error) {
	if err := r.confiner.begin(ctx, r.s, req.Inherit); err != nil {
		return nil, unconfined(err)
	}
	if err := r.awaitImages(ctx, req); err != nil {
		return nil, err
	}
	compared := inBackground(func() error { return r.carried.begin(ctx, r.s.images) })
	if err := cmp.Or(r.ready(req), compared()); err != nil {
		return nil, err
	}
	if err := r.rings.complete(ctx, osfile.Path(r.s.images, ".")); err != nil {
		return nil, err
	}
	semaphores, err := r.engine.giveSemaphores(ctx, r.s.cmd.Process.Pid, r.repairs.Eventfds)
	if err != nil {
		return nil, err
	}
	passed, err := r.passDescriptors(ctx, given)
	if err != nil {
		return nil, err
	}
	outside, err := r.confiner.prepare(ctx, r.s.cmd.Process.Pid, osfile.Path(r.s.images, "."))
	if err != nil {
		return nil, unconfined(err)
	}
	queues, err := r.makeMessageQueues(ctx, req)
	return slices.Concat(semaphores, passed, outside, queues), err
}

// awaitImages waits until the images are complete. Meanwhile it builds the connections and rings that they are likely to have.
func (r *restore) awaitImages(ctx context.Context, req *engine.RestoreRequest) (err error) {
	if req.AtReady != nil {
		osfile.GrowTable(r.blank, 2048) // for a userfaultfd of each process
		defer conns.ServeForecasts(req.Inherit[conns.ForecastsKey], func(of conns.Topic, list *os.File) { r.buildAhead(ctx, of, list) })()
		req.Lazy, err = req.AtReady(ctx)
	}
	return err
}

// buildAhead builds what a forecast lists.
func (r *restore) buildAhead(ctx context.Context, of conns.Topic, list *os.File) {
	if of == conns.Connections {
		r.carried.buildAhead(ctx, list)
	} else if err := r.rings.windAhead(ctx, list); err != nil && ctx.Err() == nil {
		r.engine.log.Warn("an io_uring is not built ahead, so the pause is longer", "error", err)
	}
}

// ready checks the images.
func (r *restore) ready(req *engine.RestoreRequest) (err error) {
	if r.memory, err = newSegments(osfile.Path(r.s.images, "."), req.Inherit); err != nil {
		return err
	}
	if r.confiner.init == 0 && !req.Options.FromInside() && req.Options.JoinIPC == "" { // else CRIU cannot open this process's descriptors, or join
		if err := r.memory.useReady(req.Inherit[engine.IPC]); err != nil {
			return err
		}
	}
	check := image.Check
	if req.Lazy {
		if err := mayLazy("restore"); err != nil {
			return err
		}
		check = image.CheckLazy
	}
	if err := check(osfile.Path(r.s.images, ".")); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	if r.samePaths, err = samePaths(osfile.Path(r.s.images, "."), req.Options.External); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	if r.repairs, err = readRepairs(r.s.cmd.Process.Pid, osfile.Path(r.s.images, ".")); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	r.s.beside = append(r.s.beside, r.repairs.ofUsers)
	if r.registers, err = readRegisters(osfile.Path(r.s.images, ".")); err != nil {
		return err
	}
	if err := image.FillBlank(osfile.Path(r.s.images, "."), r.blank); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	if req.Lazy {
		if err := withoutHugePages(osfile.Path(r.s.images, ".")); err != nil {
			return errs.New(errs.Failed, "restore: keep huge pages out of the memory that is to be filled: %w", err)
		}
	}
	return nil
}

// connectFiller sets up the relay of a lazy restore. The filler then reads the pagemaps, so they must be final.
func (r *restore) connectFiller(ctx context.Context) (err error) {
	if r.relay, err = filler.NewRelay(r.s.images, r.killTree); err == nil {
		r.s.beside = append(r.s.beside, r.relay)
		err = errs.WrapAs(errs.Failed, r.linkFiller(ctx), "restore: connect its forks with the filler")
	}
	if err != nil && r.cloner != nil {
		return errors.Join(err, r.showClones())
	}
	return err
}
