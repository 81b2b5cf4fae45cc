package criu

import (
	"context"
	"errors"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// closeOrphanedUffds handles a dump that has failed with why. If the tree has userfaultfds that a killed injector has left, it
// closes them and returns an engine.ErrMoment. Otherwise it returns why.
func (e *Engine) closeOrphanedUffds(ctx context.Context, t engine.Tree, why error) error {
	if !errors.Is(why, engine.ErrUnsupported) {
		return why
	}
	var orphans []proc.Descriptor
	for d := range bpf.NotConnections(proc.Tree(t.Pid, t.Cgroup)...) {
		if inject.IsMarked(d.Pid, d.FD, d.Target()) {
			orphans = append(orphans, d)
		}
	}
	if len(orphans) == 0 {
		return why
	}
	injector, err := e.startInjector()
	if err != nil {
		return errors.Join(why, err)
	}
	defer injector.Close()
	for _, d := range orphans {
		err := withPidfd(d.Pid, func(pid, pidfd int) error { return injector.CloseStray(ctx, pid, pidfd, inject.Uffd{Number: d.FD}) })
		if err != nil && inject.IsMarked(d.Pid, d.FD, d.Target()) {
			return errs.New(errs.Failed, "dump pid %d: close a userfaultfd that drover has left in it: %w", t.Pid, err).WithNext("try again")
		}
	}
	return errs.New(errs.Failed, "dump pid %d: it had a userfaultfd that drover had left, which is closed now: %w", t.Pid, engine.ErrMoment).
		WithNext("try again")
}
