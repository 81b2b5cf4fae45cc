package api

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// Disasters are the calls that prepare for the loss of all coordinators, and that pick up after it. The result of
// NewClient has them; use DisastersOf. A coordinator of release 0.2.0 answers each with errs.NotFound.
type Disasters interface {
	// SetRecoveryKey sets the public half of the recovery key.
	SetRecoveryKey(ctx context.Context, req RecoveryKeyRequest) error
	// RotatePointKeys gives the named workloads, or all, new keys for their next restore points. It returns their names.
	RotatePointKeys(ctx context.Context, workloads []string) ([]string, error)
	// Backup writes the record and the cluster's keys to w, encrypted for the recovery key.
	Backup(ctx context.Context, w io.Writer) error
	// ScheduleBackups sets the schedule, and returns when the first backup is stored. A zero Every ends the schedule.
	ScheduleBackups(ctx context.Context, s BackupSchedule) (Backups, error)
	// Unknown lists the trees and restore points that hosts have of workloads that the record lacks.
	Unknown(ctx context.Context) ([]Unknown, error)
	// WrappedKeys returns the keys that are stored with a workload's restore points, the newest first.
	WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error)
	// TakeOver adds an unknown workload to the record as its hosts have it. For a known one it only adds missing keys.
	TakeOver(ctx context.Context, name string, req TakeOverRequest) (TakenOver, error)
}

// RecoveryKeyRequest asks for a recovery key.
type RecoveryKeyRequest struct {
	Key     recoverykey.Public `json:"key"`
	Replace bool               `json:"replace,omitempty"` // else it is refused if the cluster has another
}

// Bounds of a BackupSchedule.
const (
	MinBackupEvery = time.Minute
	MaxBackupHosts = 16
)

// BackupSchedule says how often the leader sends a backup of the record to hosts.
type BackupSchedule struct {
	Every time.Duration  `json:"every_ns"`
	Keep  retention.Rule `json:"keep,omitempty"` // besides the newest; without a rule, all stay
	To    []string       `json:"to,omitempty"`   // each host gets each backup; in a request, none lets the leader choose
}

// Check validates a schedule.
func (s BackupSchedule) Check() error {
	switch rule, err := retention.Parse(s.Keep.String()); {
	case s.Every < MinBackupEvery || s.Every > 366*24*time.Hour:
		return errs.New(errs.Invalid, "a backup every %s makes no sense: it can be every minute to every year", s.Every)
	case err != nil || !slices.Equal(rule, s.Keep):
		return errs.New(errs.Invalid, "%q does not say which backups to keep", s.Keep)
	case len(s.To) > MaxBackupHosts:
		return errs.New(errs.Invalid, "backups can go to %d hosts, not to %d", MaxBackupHosts, len(s.To))
	}
	for i, host := range s.To {
		if slices.Contains(s.To[:i], host) {
			return errs.New(errs.Invalid, "host %s is named twice", host)
		}
	}
	return nil
}

// Backups is the schedule, and the newest backup that this leader has stored on each host.
type Backups struct {
	BackupSchedule
	Stored []StoredBackup `json:"stored,omitempty"`
}

// StoredBackup is a backup on a host.
type StoredBackup struct {
	Host string    `json:"host"`
	Path string    `json:"path"`
	Time time.Time `json:"time"`
}

// Unknown is what one host has of a workload that the record lacks.
type Unknown struct {
	Workload string          `json:"workload"`
	Host     string          `json:"host"`
	State    workload.State  `json:"state,omitempty"`  // of its tree there, if it has one
	Frozen   bool            `json:"frozen,omitempty"` // the tree has outlived its lease
	Epoch    migration.Epoch `json:"epoch"`            // of the tree, or else of the newest point
	Points   int             `json:"points,omitempty"`
	Newest   time.Time       `json:"newest,omitzero"`
	Source   string          `json:"source,omitempty"` // where the newest point was taken
}

// TakeOverRequest is an admin's order to take a workload over.
type TakeOverRequest struct {
	// Keys and Protection are what the recovery key has unwrapped. A tree can do without.
	Keys       atrest.Secret `json:"keys,omitempty"`
	Protection *Protection   `json:"protection,omitempty"`
	// Off are machines that are switched off: silent hosts, and hosts of the old cluster that have not joined.
	Off []string `json:"off,omitempty"`
	// Reason says how the caller knows that no machine outside the cluster runs the workload. Only a tree that is running
	// needs none.
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// TakenOver is the result of a takeover, or what it would be.
type TakenOver struct {
	Workload  string         `json:"workload"`
	Host      string         `json:"host"`
	State     workload.State `json:"state"` // running, exited or lost
	Points    int            `json:"points"`
	Protected bool           `json:"protected"`
	Already   bool           `json:"already,omitempty"` // the record had it
	DryRun    bool           `json:"dry_run,omitempty"`
	Notes     []string       `json:"notes,omitempty"`
}

type namesCall struct {
	Workloads []string `json:"workloads,omitempty"`
}

// DisastersOf returns the Disasters of c. If it has none, each call fails with errs.Unavailable.
func DisastersOf(c Coordinator) Disasters {
	if d, ok := c.(Disasters); ok {
		return d
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this coordinator has no backups, recovery key or takeover")}}}
}

func (c client) SetRecoveryKey(ctx context.Context, req RecoveryKeyRequest) error {
	return rpc.Call(ctx, c.http, "POST", "/v1/cluster/recovery-key", req, nil)
}

func (c client) RotatePointKeys(ctx context.Context, workloads []string) ([]string, error) {
	return post[[]string](ctx, c, "/v1/cluster/point-keys", namesCall{workloads})
}

func (c client) Backup(ctx context.Context, w io.Writer) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/cluster/backup", nil, func(piece []byte) error {
		_, err := w.Write(piece)
		return err
	})
}

func (c client) ScheduleBackups(ctx context.Context, s BackupSchedule) (Backups, error) {
	return post[Backups](ctx, c, "/v1/cluster/backup-schedule", s)
}

func (c client) Unknown(ctx context.Context) ([]Unknown, error) {
	return post[[]Unknown](ctx, c, "/v1/unknown", nil)
}

func (c client) WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error) {
	return post[[]recoverykey.Wrapped](ctx, c, at("workloads", name, "wrapped-keys"), nil)
}

func (c client) TakeOver(ctx context.Context, name string, req TakeOverRequest) (TakenOver, error) {
	return post[TakenOver](ctx, c, at("workloads", name, "take-over"), req)
}
