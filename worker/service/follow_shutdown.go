package service

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// shutdownWithin is how long a worker holds up a shutdown. systemd would kill it after 90 s.
const shutdownWithin = 80 * time.Second

// OutlastLeased returns at once unless the host is shutting down. It then waits for the end of the trees that have
// failover leases, which the caller goes on renewing. A lease that ran out would freeze its program while that saves
// its data.
func (h *Host) OutlastLeased(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, shutdownWithin)
	defer cancel()
	leased := slices.DeleteFunc(h.here.Store.All(), func(r records.Record) bool {
		return r.State != workload.Running || r.Boot != h.boot || !h.cfg.Leased(r.Spec.Name)
	})
	asking, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	if len(leased) == 0 || !shuttingDown(asking) {
		return
	}
	var trees sync.WaitGroup
	for _, r := range leased {
		trees.Go(func() {
			over := func() bool { return !rootLives(r) || cgroup.Group(r.Place.Cgroup).Frozen() }
			if r.Service.Name == "" { // systemd would tell it only after the worker's end
				if _, err := stopProgram(ctx, r, unix.SIGTERM, over); err != nil {
					h.log.Warn("cannot tell a workload that its host shuts down", "workload", r.Spec.Name, "error", err)
				}
			}
			wait.Until(ctx, pollEvery, over)
		})
	}
	trees.Wait()
}
