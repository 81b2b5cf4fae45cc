package criu

import (
	"context"
	"errors"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/image"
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
	n, err := injector.HideClones(ctx, r.s.images, given)
	if err != nil {
		return errs.WrapAs(errs.Failed, errors.Join(err, image.ShowClones(images)), "restore: read its threads and processes")
	}
	if r.engine.log.Info("threads and processes are restored beside CRIU", "cloned", n); n > 0 {
		r.cloner = injector
	}
	return nil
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
	ours, theirs, err := osfile.SocketPair(unix.SOCK_SEQPACKET, "userfaultfds")
	if err != nil {
		return errs.WrapAs(errs.Failed, err, "restore")
	}
	defer ours.Close()
	defer context.AfterFunc(ctx, func() { _ = r.killTree() })() // which the injector notices
	passed := inBackground(func() error { return r.relay.PassUserfaultfds(ours) })
	r.shown = stoppedThreads(proc.Below(r.pid))
	r.clones, err = r.cloner.Clone(context.WithoutCancel(ctx), r.pid, theirs)
	shutDownPages(theirs)
	theirs.Close()
	if err = errors.Join(err, passed(), r.showClones()); err != nil {
		return errs.New(errs.Failed, "restore: %w", err).WithNext("try again; move_tasks: criu in a worker's configuration leaves all threads and processes to CRIU")
	}
	return nil
}
