package criu

import (
	"context"
	"errors"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// hideClones hides from CRIU the tasks that the handover's injector will clone, and completes the images of the others that
// the dump had hidden. inherit has the files that CRIU gets.
func (r *restore) hideClones(ctx context.Context, req engine.RestoreRequest, inherit []*rpc.InheritFd) error {
	images := osfile.Path(r.s.images, ".")
	if !image.HasClones(images) {
		return nil
	}
	injector, _ := r.freeze.Injector().(*inject.Injector)
	// A process that enters a user namespace must do so before it has threads, and cannot choose their ids then.
	if !req.Options.CarryTasks || !req.Lazy || injector == nil || r.confiner.entersUsers() {
		return errs.WrapAs(errs.Failed, image.ExpandClones(images), "restore")
	}
	var given []string
	for _, file := range inherit {
		given = append(given, file.GetKey())
	}
	n, forks, err := injector.HideClones(ctx, r.s.images, given)
	if err != nil {
		return errs.WrapAs(errs.Failed, errors.Join(err, image.ShowClones(images)), "restore: read its threads and processes")
	}
	if r.engine.log.Info("threads and processes are restored beside CRIU", "cloned", n); n > 0 {
		r.cloner, r.forks = injector, forks
	}
	return nil
}

// linkFiller connects the injector with the filler, if there are forks to clone.
func (r *restore) linkFiller(ctx context.Context) error {
	if len(r.forks) == 0 {
		return nil
	}
	injectors, fillers, err := osfile.SocketPair(unix.SOCK_SEQPACKET, "forks")
	if err != nil {
		return err
	}
	defer injectors.Close()
	defer fillers.Close()
	return errors.Join(r.relay.LinkCloner(fillers), r.cloner.LinkFiller(ctx, injectors))
}

// showClones makes the images whole again.
func (r *restore) showClones() error {
	if r.cloner == nil {
		return nil
	}
	return errs.WrapAs(errs.Failed, image.ShowClones(osfile.Path(r.s.images, ".")), "restore")
}

// clone adds the hidden tasks to the tree that CRIU has rebuilt.
func (r *restore) clone(ctx context.Context) error {
	if r.cloner == nil {
		return nil
	}
	if err := r.confiner.awaitTracer(ctx); err != nil {
		return unconfined(err)
	}
	builder, offered, err := r.carried.offer(ctx, r.pid, r.forks)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, r.cloner.Kill)() // it may be waiting for the filler; the copy cannot run without it
	r.shown = stoppedThreads(proc.Below(r.pid))
	r.clones, err = r.cloner.Clone(ctx, r.pid, builder, offered)
	if err = errors.Join(err, r.showClones()); err != nil {
		return errs.New(errs.Failed, "restore: %w", err).WithNext("try again; move_tasks: criu in a worker's configuration leaves all threads and processes to CRIU")
	}
	return nil
}
