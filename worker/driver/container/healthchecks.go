package container

import (
	"context"
	"log/slog"

	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
)

// HoldChecks implements driver.Inspector. If it fails, a check may get in the way, which the doctor or the dump notices.
func (inspector) HoldChecks(ctx context.Context, log *slog.Logger, s workload.Spec, group string) (release func()) {
	hold := managerOf(s).HoldChecks
	if hold == nil {
		return func() {}
	}
	release, err := hold(ctx, manager.IDIn(group), group)
	if err != nil && ctx.Err() == nil {
		log.Warn("the container's health checks and exec sessions are not held back", "workload", s.Name, "error", err)
	}
	return release
}
