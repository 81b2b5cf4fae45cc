package docker

import (
	"cmp"
	"context"
	"time"

	"drover/worker/driver/container/manager"
)

// healthCheck is a container's health check, from its image or its options.
type healthCheck struct {
	Test    []string
	Timeout time.Duration
}

const (
	// longestCheck bounds the wait for a running health check. The checks of other members of a set wait meanwhile, and
	// dockerd counts one as failed that has not started within 30 s. Its own timeout runs only from its start.
	longestCheck = 20 * time.Second
	// killedWithin is how long a busy dockerd may take to end a check whose time is up.
	killedWithin = 5 * time.Second
	// shortExec is the age up to which a command of `docker exec` is expected to end soon.
	shortExec = 2 * time.Second
)

// longestExec returns the age up to which a process that was started from outside the container is waited for.
func (h healthCheck) longestExec() time.Duration {
	if len(h.Test) == 0 || h.Test[0] == "NONE" {
		return shortExec
	}
	return min(cmp.Or(h.Timeout, longestCheck)+killedWithin, longestCheck)
}

// holdChecks is manager.Manager.HoldChecks. It treats `docker exec` like a check, also in a container that has none,
// because runc refuses to start a process in a frozen cgroup.
func (d dockerManager) holdChecks(ctx context.Context, id, group string) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, longestCheck)
	defer cancel()
	i, c, err := d.find(ctx, id)
	if err != nil || c.Pid == 0 {
		return func() {}, err
	}
	if release, err = manager.HoldExecs(ctx, c); err != nil {
		return func() {}, err
	}
	manager.AwaitExecs(ctx, c, group, i.Config.Healthcheck.longestExec())
	return release, nil
}
