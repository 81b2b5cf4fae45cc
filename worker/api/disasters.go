package api

import (
	"time"

	"drover/internal/model/retention"
)

// Remains is a Survey of one workload.
type Remains struct {
	Survey
	Frozen bool `json:"frozen,omitempty"` // its tree was frozen because its lease expired
}

// MaxBackupPiece bounds BackupPiece.Data, in bytes.
const MaxBackupPiece = 4 << 20

// BackupPiece is a part of a backup. The pieces come in order.
type BackupPiece struct {
	Cluster string    `json:"cluster"`
	Time    time.Time `json:"time"`
	Offset  int64     `json:"offset"`
	Data    []byte    `json:"data"`
	// Last completes the backup. Keep then says which of the cluster's older ones stay; without a rule, all do.
	Last bool           `json:"last,omitempty"`
	Keep retention.Rule `json:"keep,omitempty"`
}
