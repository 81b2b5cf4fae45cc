package docker

import (
	"cmp"
	"context"
	"time"

	"drover/worker/internal/container/containerd"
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
)

// holdChecks is container.Manager.HoldChecks. A `docker exec` that begins meanwhile waits too.
func (d manager) holdChecks(ctx context.Context, id, group string) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, longestCheck)
	defer cancel()
	i, c, err := d.find(ctx, id)
	check := i.Config.Healthcheck
	if err != nil || c.Pid == 0 || len(check.Test) == 0 || check.Test[0] == "NONE" {
		return func() {}, err
	}
	if release, err = containerd.HoldExecs(ctx, c); err != nil {
		return func() {}, err
	}
	containerd.AwaitExecs(ctx, c, group, min(cmp.Or(check.Timeout, longestCheck)+killedWithin, longestCheck))
	return release, nil
}
