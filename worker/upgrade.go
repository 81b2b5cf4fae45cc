package worker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/errs"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/service"
)

// CheckUpgrade finds what stands in the way of replacing a host's daemons by this program. It runs beside the old
// daemons, and changes nothing.

// UpgradeReport is the result of CheckUpgrade.
type UpgradeReport struct {
	// OldKeepers names the services that this release cannot dump until they get a new keeper.
	OldKeepers []string `json:"old_keepers,omitempty"`
	// SilentKeepers names the services whose keepers have not answered, so that their age is unknown.
	SilentKeepers []string `json:"silent_keepers,omitempty"`
	// OldDaemons are the daemons that run here and that this release does not work with.
	OldDaemons []UpgradeDaemon `json:"old_daemons,omitempty"`
}

// CheckUpgrade looks at the keepers of the worker with these directories, and at the host's daemons. It needs root.
func CheckUpgrade(ctx context.Context, stateDir, runDir string) (UpgradeReport, error) {
	if os.Geteuid() != 0 {
		return UpgradeReport{}, errs.New(errs.Forbidden, "only root can ask this host's keepers").WithNext("repeat the command with sudo")
	}
	all, err := readRecords(stateDir)
	if err != nil {
		return UpgradeReport{}, err
	}
	var report UpgradeReport
	report.OldKeepers, report.SilentKeepers = service.TooOld(ctx, &resources.Host{RunDir: runDir}, all)
	report.OldDaemons, err = oldDaemons(ctx)
	return report, err
}

// readRecords returns the worker's records, or none if no worker has run here.
func readRecords(stateDir string) ([]records.Record, error) {
	if _, err := os.Stat(filepath.Join(stateDir, "workloads")); errors.Is(err, fs.ErrNotExist) {
		return nil, nil // OpenStore would create the directory
	}
	store, err := records.OpenStore(stateDir)
	if err != nil {
		return nil, err
	}
	return store.All(), nil
}
