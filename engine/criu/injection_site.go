package criu

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// makeInjectionSites adds a page for CRIU's injected code to each process of a running tree that has no suitable one
// (inject.NeedsFoothold). A process needs this only once: its children and its copies on other hosts inherit the page.
func (e *Engine) makeInjectionSites(ctx context.Context, t engine.Tree) (err error) {
	var injector *inject.Injector
	defer func() {
		if injector != nil {
			injector.Close()
		}
	}()
	for _, pid := range proc.Tree(t.Pid, t.Cgroup) {
		at, needed := inject.NeedsFoothold(pid)
		if !needed {
			continue
		}
		if injector == nil {
			if injector, err = e.startInjector(); err != nil {
				return noInjectionSite(pid, err)
			}
		}
		if err := makeInjectionSite(ctx, injector, pid, at); err != nil && !errors.Is(err, unix.ESRCH) {
			return noInjectionSite(pid, err)
		}
	}
	return nil
}

func (e *Engine) startInjector() (*inject.Injector, error) {
	if e.injector == nil || !inject.Supported {
		return nil, inject.ErrMachine
	}
	return e.injector()
}

func makeInjectionSite(ctx context.Context, i *inject.Injector, pid int, at uint64) error {
	if at == 0 {
		return errors.New("there is no free address below it")
	}
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	return i.Foothold(ctx, pid, pidfd, at)
}

func noInjectionSite(pid int, why error) error {
	return errs.New(errs.Refused, "dump pid %d: its first executable memory is shared and read-only, so CRIU cannot inject code there, and no private page could be added: %w: %w",
		pid, engine.ErrUnsupported, why).WithNext("%s", engine.SharedCodeMend)
}
