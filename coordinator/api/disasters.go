package api

import (
	"slices"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
)

// RecoveryKeyRequest sets the public half of the cluster's recovery key.
type RecoveryKeyRequest struct {
	Key     recoverykey.Public `json:"key"`
	Replace bool               `json:"replace,omitempty"` // else it is refused if the cluster has another
	// Apart says that the secret half is kept outside the cluster's machines.
	Apart bool `json:"apart,omitempty"`
}

// Bounds of a BackupSchedule.
const (
	MinBackupEvery = time.Minute
	MaxBackupHosts = 16
)

// BackupSchedule says how often the leader sends a backup of the record to hosts.
type BackupSchedule struct {
	Every time.Duration  `json:"every_ns"`
	Keep  retention.Rule `json:"keep,omitempty"`             // besides the newest; without a rule, all stay
	To    []string       `json:"to,omitempty" drover:"host"` // each host gets each backup; in a request, none lets the leader choose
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

// Unknown describes the tree and the restore points that one host has of a workload that is not in the record.
type Unknown struct {
	Workload string          `json:"workload"`
	Host     string          `json:"host"`
	State    workload.State  `json:"state,omitempty"`  // of its tree there, if it has one
	Frozen   bool            `json:"frozen,omitempty"` // the tree was frozen because its lease expired
	Epoch    migration.Epoch `json:"epoch"`            // of the tree, or else of the newest point
	Points   int             `json:"points,omitempty"`
	Newest   time.Time       `json:"newest,omitzero"`
	Source   string          `json:"source,omitempty"` // where the newest point was taken
}

// TakeOverRequest is an admin's order to take a workload over.
type TakeOverRequest struct {
	// Keys and Protection were decrypted from the restore points with the recovery key. They are optional if a host still
	// has the workload's tree.
	Keys       keyring.Secret `json:"keys,omitempty"`
	Protection *Protection    `json:"protection,omitempty"`
	// Off are machines that are switched off: silent hosts, and hosts of the old cluster that have not joined.
	Off []string `json:"off,omitempty" drover:"host"`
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
