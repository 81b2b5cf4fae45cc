package api

import (
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// UpdateRequest asks for another spec.
type UpdateRequest struct {
	Spec   workload.Spec `json:"spec"` // the complete new spec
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
	Host   string        `json:"host" drover:"host"`
	Target string        `json:"target" drover:"host"` // as for Doctor
	// Mode is the kind of move to check. Workload, if set, names an existing workload to check instead of a tree on Host;
	// all of Spec except ResetConnections is then ignored.
	Mode     migration.Mode `json:"mode,omitempty"`
	Workload string         `json:"workload,omitempty"`
	// Set says which others move along with Workload.
	Set *SetRequest `json:"set,omitempty"`
}
