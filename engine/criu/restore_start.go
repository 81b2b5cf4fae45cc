package criu

import (
	"context"
	"maps"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/conns"
	"drover/engine/image"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// The first part of a restore starts CRIU. It needs no images, so a move does it before the freeze.

// kernelNotes is CRIU's cache of detected kernel features (criu/kerndat.c).
const kernelNotes = "/run/criu.kdat"

// noteKernel makes CRIU detect the kernel's features, unless it has cached them since boot. The detection uses TCP over
// loopback, so it would hang in a locked network namespace.
func (e *Engine) noteKernel(ctx context.Context) {
	if _, err := os.Stat(kernelNotes); err == nil {
		return
	}
	if _, err := e.Probe(ctx); err != nil { // the restore reports the cause
		e.log.Warn("CRIU could not find out what the kernel can do", "error", err)
	}
}

// mayRestore checks the request before anything is created, and thaws its cgroup.
func mayRestore(req engine.RestoreRequest) error {
	if req.Cgroup == "" {
		return errs.New(errs.Invalid, "a restore needs a cgroup of its own, so that a half-restored copy can be swept")
	}
	if there := proc.InCgroup(req.Cgroup); len(there) > 0 && req.Inherit[engine.Launcher] == nil {
		return errs.New(errs.Conflict, "restore into %s: pid %d is in it: %w", req.Cgroup, there[0], engine.ErrConflict).WithNext("give the restore an empty cgroup")
	}
	err := setFrozen(req.Cgroup, false) // otherwise CRIU would freeze as soon as it is moved there
	return errs.WrapAs(errs.Failed, err, "restore into %s", req.Cgroup)
}

// startRestore starts CRIU and moves it into the tree's cgroup, so that its children are created there. The move costs
// a kernel grace period, 10 ms or more. CLONE_INTO_CGROUP would avoid that, but Linux 6.18 kills a process created that
// way in a cgroup that has ever been killed (kill_seq).
func (e *Engine) startRestore(req engine.RestoreRequest) (_ *restore, _ []*rpc.InheritFd, err error) {
	logSockets, err := connectLogSockets(req.Options.Outlets)
	if err != nil {
		return nil, nil, errs.Wrap(err, "restore")
	}
	defer closeFiles(logSockets)
	blank, err := osfile.InMemory(image.BlankKey)
	if err != nil {
		return nil, nil, errs.New(errs.Failed, "restore: %w", err)
	}
	defer func() {
		if err != nil {
			blank.Close()
		}
	}()
	pidfd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return nil, nil, errs.New(errs.Failed, "restore: %w", err)
	}
	given := maps.Clone(logSockets)
	given[ownPidfd] = os.NewFile(uintptr(pidfd), ownPidfd)
	defer given[ownPidfd].Close()
	given[image.BlankKey], given[image.PlaceholderKey], given[image.RingKey] = blank, blank, blank
	maps.Copy(given, req.Inherit)
	delete(given, engine.Launcher)
	delete(given, engine.Seat)
	delete(given, engine.Init)
	delete(given, engine.IPC)
	delete(given, conns.ForecastsKey)
	var files []*os.File
	var inherit []*rpc.InheritFd
	for _, key := range slices.Sorted(maps.Keys(given)) {
		inherit = append(inherit, &rpc.InheritFd{Key: new(key), Fd: new(int32(firstFD + len(files)))})
		files = append(files, given[key])
	}
	r := &restore{engine: e, cgroup: req.Cgroup, blank: blank, confiner: confiner{engine: e}}
	prepare := []func() error{taskstate.OwnKeyring}
	if init := req.Inherit[engine.Init]; init != nil {
		prepare = append(prepare, enterPids(pidOf(init)))
	}
	if req.Options.OwnIPC {
		prepare = append(prepare, leaveIPC)
	}
	if ns := inherited(req.Inherit); ns != nil {
		prepare = append(prepare, enter(ns))
		if r.network, err = osfile.Duplicate(ns); err != nil {
			return nil, nil, errs.New(errs.Failed, "restore: keep the network namespace open: %w", err)
		}
	}
	rest := forked{lives: true}
	if socket := req.Inherit[engine.Launcher]; socket != nil {
		if rest.by, err = newLauncher(socket, req.Cgroup); err != nil {
			r.leaveNetwork()
			return nil, nil, errs.New(errs.Failed, "restore: %w", err)
		}
	}
	if r.s, err = startFrom(prepare, rest, e.path, req.Images, files...); err != nil {
		r.leaveNetwork()
		return nil, nil, e.startFailed(err)
	}
	r.s.beside = append(r.s.beside, &r.confiner, blank)
	if r.network != nil {
		if err := lockNetwork(osfile.Path(r.network)); err != nil {
			r.giveUp()
			return nil, nil, errs.New(errs.Failed, "restore: %w", err)
		}
	}
	if err := moveInto(req.Cgroup, r.s.cmd.Process.Pid); err != nil {
		r.giveUp()
		return nil, nil, errs.New(errs.Failed, "restore into %s: %w", req.Cgroup, err)
	}
	return r, inherit, nil
}
