package api

import (
	"context"
	"errors"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// FilesRequest names the restore point whose files a workload is to start on.
type FilesRequest struct {
	Dir   string          `json:"dir"` // Point.Dir
	Epoch migration.Epoch `json:"epoch"`
	Key   keyring.Secret  `json:"key,omitempty"`
}

// Unrestorable marks a restore's error as a failure to restore the processes, which Calls.StartOnFiles would avoid. It
// returns nil, a cancellation and an error of Damaged unchanged.
func Unrestorable(err error) error {
	if err == nil || errors.Is(err, context.Canceled) || DamageIn(err) != "" {
		return err
	}
	return errs.New(errs.KindOf(err), "its processes cannot be restored: %w", err).WithCause(errs.Unrestorable, err.Error())
}

// IsUnrestorable reports whether an error is Unrestorable's, even one from another host.
func IsUnrestorable(err error) bool { return errs.Has(err, errs.Unrestorable) }

// RearmRequest names a unit that its host may not start.
type RearmRequest struct {
	Unit    string `json:"unit"`
	Confirm bool   `json:"confirm,omitempty"`
}

// Disarmed describes a unit that its host may not start because the workload has moved away, and the data that it would start on.
type Disarmed struct {
	Unit     string     `json:"unit"`
	Workload string     `json:"workload,omitempty"` // the workload that moved away, if the host still knows
	Since    time.Time  `json:"since,omitzero"`
	Data     []DataSeen `json:"data,omitempty"`
	Rearmed  bool       `json:"rearmed"` // the host may start it now
	// With names the other workloads that the unit would start: the members of a compose project.
	With []string `json:"with,omitempty"`
}

// DataSeen is a directory of a service, and when a file in it last changed. Changed is zero if it is empty or missing.
type DataSeen struct {
	Path    string    `json:"path"`
	Changed time.Time `json:"changed,omitzero"`
}
