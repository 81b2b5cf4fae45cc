package podman

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/worker/driver/container/manager"
	"drover/worker/tree/cgroup"
)

// podman notes a start or a stop only after its runtime has acted. If it is killed in between, the container runs and
// podman says that it does not. So these commands are never interrupted, and podman's word alone is not taken.

// isHalfway reports whether podman's start or stop of the container has not ended.
func (i podmanContainer) isHalfway() bool {
	if i.State.Status == "initialized" {
		_, err := os.Stat(filepath.Join("/run", filepath.Base(i.OCIRuntime), i.ID, "exec.fifo"))
		return err != nil // otherwise the runtime still waits for the start
	}
	return i.State.Status == "stopping"
}

// runsUnnoted reports whether the container runs although podman's start or stop of it has not ended.
func (i podmanContainer) runsUnnoted() bool {
	if !i.isHalfway() {
		return false
	}
	first, err := proc.Stat(i.State.Pid)
	group, _ := cgroup.Of(strconv.Itoa(i.State.Pid)) // one that has ended has none
	return err == nil && first.State != "Z" && manager.IDIn(group) == i.ID
}

// toItsEnd runs a command that outlasts its caller's context, and the worker: it has no pipe that could break.
func (p podmanManager) toItsEnd(ctx context.Context, limit time.Duration, args ...string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	said, err := osfile.InMemory("podman-stderr")
	if err != nil {
		return err
	}
	defer said.Close()
	cmd := p.command(ctx, "", args...)
	cmd.Stderr = said
	if err = start(cmd); err == nil {
		err = cmd.Wait()
	}
	text, _ := io.ReadAll(io.NewSectionReader(said, 0, 1<<20)) // without it the error is the exit status
	return failure(cmd, err, text)
}

// Start implements manager.Runner.
func (p podmanManager) Start(ctx context.Context, id string) error {
	return p.toItsEnd(ctx, podmanTime, "container", "start", id)
}

// StartDisarmed implements manager.Runner.
func (p podmanManager) StartDisarmed(ctx context.Context, id string) error {
	c, err := p.Inspect(ctx, id)
	if err == nil {
		err = p.unblock(ctx, c)
	}
	if err != nil {
		return err
	}
	return p.Start(ctx, id)
}

// Stop implements manager.Runner.
func (p podmanManager) Stop(ctx context.Context, id string) error {
	c, _ := p.Inspect(ctx, id) // a missing one has no timeout
	return p.toItsEnd(ctx, podmanTime+c.StopTimeout, "container", "stop", "--ignore", id)
}

// Names implements manager.Runner.
func (p podmanManager) Names(ctx context.Context) (map[string]string, error) {
	var all []struct {
		ID    string
		Names []string
	}
	err := p.ask(ctx, &all, "ps", "--all", "--format", "json")
	names := map[string]string{}
	for _, c := range all {
		if len(c.Names) > 0 {
			names[c.ID] = c.Names[0]
		}
	}
	return names, err
}
