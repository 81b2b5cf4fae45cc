package cluster

import (
	"context"
	"os"

	"drover/configs/systemd"
	"drover/internal/errs"
)

// workerUnit is the name of the worker's systemd unit.
const workerUnit = "drover-worker.service"

// installUnit installs the worker as a systemd unit, as docs/operations.md describes.
func (m *Member) installUnit() error {
	if len(m.Under) > 0 || len(m.argv) > 2 {
		return errs.New(errs.Invalid, "the worker of %s runs as a unit: it takes no Args and no Under", m.Name)
	}
	m.unit = workerUnit
	return os.WriteFile(m.Path("/etc/systemd/system/"+m.unit), systemd.WorkerUnit, 0o644)
}

// restartUnit restarts the worker's unit and waits until the worker serves.
func (m *Member) restartUnit(ctx context.Context) error {
	_, err := m.Run(ctx, "sh", "-c", "systemctl -q enable --no-reload "+m.unit+" && systemctl daemon-reload && systemctl restart "+m.unit)
	return err
}
