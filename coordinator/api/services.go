package api

import (
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// UpdateRequest asks for another spec.
type UpdateRequest struct {
	Spec   workload.Spec `json:"spec"` // all of it
	Grace  time.Duration `json:"grace_ns,omitempty"`
	DryRun bool          `json:"dry_run,omitempty"`
}

// Updated is the result of an update, or what it would be.
type Updated struct {
	Workload  Workload `json:"workload"`
	Changed   bool     `json:"changed"`
	Restarted bool     `json:"restarted"`
}

// ExamineRequest names a running tree as an adoption would.
type ExamineRequest struct {
	Spec   workload.Spec `json:"spec"`
	Host   string        `json:"host"`
	Target string        `json:"target"` // as for Doctor
	// Mode is that of the move. Workload names one that exists, in place of Host; of Spec only ResetConnections counts then.
	Mode     migration.Mode `json:"mode,omitempty" since:"7,needed"`
	Workload string         `json:"workload,omitempty" since:"7,needed"`
	// Set says which others move along with Workload.
	Set *SetRequest `json:"set,omitempty" since:"7,needed"`
}
