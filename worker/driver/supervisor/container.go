package supervisor

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/driver/container/manager"
	"drover/worker/tree/cgroup"
)

// containers adapts a container manager to Manager. The service name is the container's id. A container's unit, if any,
// is disarmed and rearmed with it.
type containers struct {
	manager.Runner
	unit string
}

// Extra lines for the drop-ins of a container's unit. SuccessExitStatus: a monitor exits with 137 when its container is
// killed. KillMode: the tree must survive a monitor that dies; it gets a new one on the target. DelegateSubgroup: a
// cgroup that delegates controllers to the container's cgroup cannot contain a process itself.
const (
	monitorDisarmed  = "SuccessExitStatus=137\nKillMode=process\n"
	monitorTakesOver = "DelegateSubgroup=runtime\n"
)

func (s systemd) ifMonitor(text string) string {
	if s.monitor {
		return text
	}
	return ""
}

// Disarm implements Manager.
func (c containers) Disarm(ctx context.Context, id string) error {
	if err := c.Runner.Disarm(ctx, id); err != nil || c.unit == "" {
		return err
	}
	return systemd{monitor: true}.Disarm(ctx, c.unit)
}

// Rearm implements Manager. If the container has moved here, its unit takes it over first.
func (c containers) Rearm(ctx context.Context, id string) (State, error) {
	restart, err := c.Runner.Rearm(ctx, id)
	if err != nil || c.unit == "" {
		return State{Restart: restart, Wanted: restart == "always"}, err
	}
	found, err := c.Inspect(ctx, id)
	switch {
	case err != nil && errs.KindOf(err) != errs.NotFound:
	case found.Pid == 0:
		err = c.awaitMonitor(ctx, id)
	default:
		err = c.handOver(ctx, found)
	}
	if err != nil {
		return State{}, err
	}
	return systemd{}.Rearm(ctx, c.unit)
}

// awaitMonitor waits until systemd has noticed that a container has ended. The monitor exits late because it cleans up
// first, and an armed unit would treat that exit as a failure.
func (c containers) awaitMonitor(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, takeOverTime)
	defer cancel()
	for {
		main, _, err := systemd{}.Runs(ctx, c.unit)
		if err != nil || main == 0 {
			return err
		}
		if args, _ := proc.Head(main, "cmdline"); len(args) > 0 && !bytes.Contains(args, []byte(id)) { // another monitor: the unit was started again
			return nil
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// handOver makes the monitor of a running container the main process of its unit, unless it already is.
func (c containers) handOver(ctx context.Context, found manager.Container) error {
	s := systemd{monitor: true}
	if main, _, err := s.Runs(ctx, c.unit); err != nil || main == found.Monitor {
		return err
	}
	offer, err := s.Offer(ctx, c.unit)
	if err != nil {
		return err
	}
	if offer.Cgroup == "" {
		return errs.New(errs.NotFound, "systemd has no unit %s", c.unit).WithNext("see `/usr/libexec/podman/quadlet -dryrun`")
	}
	if found.IDFile != "" {
		if err := writeWhole(found.IDFile, found.ID, 0o644); err != nil {
			return err
		}
	}
	release, err := holdControllers(offer.Cgroup)
	if err != nil {
		return err
	}
	defer release()
	return s.TakeOver(ctx, c.unit, found.Monitor)
}

// holdControllers stops systemd from disabling the controllers below a unit's cgroup when it starts the unit, which
// would remove the container's limits. It enables them in a child cgroup, so that the kernel refuses to disable them.
func holdControllers(group string) (release func(), err error) {
	mount, err := cgroup.Mount()
	if err != nil {
		return nil, err
	}
	const file = "cgroup.subtree_control"
	child := filepath.Join(mount, group, "drover-controllers")
	on, err := os.ReadFile(filepath.Join(mount, group, file))
	if err == nil {
		err = cgroup.Group(child).Make()
	}
	for name := range strings.FieldsSeq(string(on)) {
		err = errors.Join(err, os.WriteFile(filepath.Join(child, file), []byte("+"+name), 0))
	}
	return func() { _ = os.Remove(child) }, err // else it is removed with the unit's cgroup
}

// Start implements Manager.
func (c containers) Start(ctx context.Context, id string) error {
	if c.unit != "" {
		return systemd{}.Start(ctx, c.unit)
	}
	return c.Runner.Start(ctx, id)
}

// Stop implements Manager.
func (c containers) Stop(ctx context.Context, id string) error {
	if c.unit != "" {
		return systemd{}.Stop(ctx, c.unit)
	}
	err := c.Runner.Stop(ctx, id)
	if _, runs, unknown := c.Runs(ctx, id); err != nil && unknown == nil && !runs { // podman cannot clean up while starts are blocked
		return nil
	}
	return err
}

// Runs implements Manager.
func (c containers) Runs(ctx context.Context, id string) (main int, runs bool, err error) {
	found, err := c.Inspect(ctx, id)
	if err != nil && errs.KindOf(err) == errs.NotFound {
		return 0, false, nil
	}
	return found.Pid, found.Pid != 0, err
}

// Pin implements Manager.
func (c containers) Pin(ctx context.Context, id string) error {
	if c.unit != "" {
		return systemd{}.Pin(ctx, c.unit)
	}
	found, err := c.Inspect(ctx, id)
	if err != nil && errs.KindOf(err) == errs.NotFound { // nothing can start it
		return nil
	} else if err != nil {
		return err
	}
	return manager.PinStarts(found)
}

// Unpin implements Manager.
func (c containers) Unpin(ctx context.Context, id string) error {
	if c.unit != "" {
		return systemd{}.Unpin(ctx, c.unit)
	}
	return manager.UnpinStarts(id)
}

// Offer implements Manager. It offers nothing: a container's manager takes part in the restore, so it has no tree to
// take over afterwards.

func (containers) Offer(context.Context, string) (Offer, error) { return Offer{}, nil }
func (containers) TakeOver(context.Context, string, int) error  { return errors.ErrUnsupported }
