package jobs

import (
	"cmp"
	"context"
	"fmt"
	"path"

	"drover/worker/driver/supervisor"
)

// A service that has moved live holds its listening socket, so systemd cannot start the socket's unit. That unit waits
// until the service's run ends. A restart then gets it by a drop-in, and after any other end the worker starts it.

const wantsSocket = `# drover has brought this service from another host with its socket. %[1]s takes over when this run ends.
[Unit]
Wants=%[1]s
After=%[1]s
`

func (j Job) isOwnSocket() bool { return path.Ext(j.Unit) == ".socket" && j.Starts != "" }

func (j Job) waitingDropIn() string {
	return "/run/systemd/system/" + j.Starts + ".d/zz-drover-" + j.Unit + ".conf"
}

// Waits reports whether the job is a socket unit that waits for the end of its service.
func (j Job) Waits() bool { return j.isOwnSocket() && exists(j.waitingDropIn()) }

// Wait makes the socket unit of a workload's own service wait, unless it listens or is not meant to.
func (j Job) Wait(ctx context.Context) error {
	if !j.isOwnSocket() || !j.StartsWorkload || !j.Active || j.Waits() {
		return nil
	}
	return withUnits(ctx, func(u supervisor.Units) error {
		socket, err := u.Describe(ctx, j.Unit)
		if err != nil || socket.Active {
			return err
		}
		return cmp.Or(writeDropIn(j.waitingDropIn(), fmt.Sprintf(wantsSocket, j.Unit)), u.Reload(ctx))
	})
}

// EndWait starts a socket unit that waits, unless its service still runs without it. hasTree says that the workload has
// processes, of which systemd may not know yet.
func (j Job) EndWait(ctx context.Context, hasTree bool) error {
	return withUnits(ctx, func(u supervisor.Units) error {
		socket, err := u.Describe(ctx, j.Unit)
		if err != nil {
			return err
		}
		service, err := u.Describe(ctx, j.Starts)
		if err != nil || !socket.Active && (hasTree || service.Busy) {
			return err
		}
		if !socket.Active {
			if err := u.SetActive(ctx, j.Unit, true); err != nil {
				return err
			}
		}
		return j.stopWaiting(ctx, u)
	})
}

func (j Job) stopWaiting(ctx context.Context, u supervisor.Units) error {
	if !j.Waits() {
		return nil
	}
	return cmp.Or(removeDropIn(j.waitingDropIn()), u.Reload(ctx))
}
