package client

import (
	"drover/internal/labels"
	"drover/internal/lease"
	"drover/internal/migration"
	"drover/internal/reason"
	"drover/internal/retention"
	"drover/internal/workload"
)

// These name the internal types in the API's requests and replies, which another module cannot import.
type (
	MigrationID   = migration.ID
	Epoch         = migration.Epoch
	Phase         = migration.Phase
	Verdict       = migration.Verdict
	Policy        = migration.Policy
	FinalState    = migration.FinalState
	Role          = migration.Role
	Spec          = workload.Spec
	WorkloadKind  = workload.Kind
	WorkloadState = workload.State
	Status        = workload.Status
	Volume        = workload.Volume
	Limits        = workload.Limits
	Find          = workload.Find
	DirOwner      = workload.Whose
	PointsStatus  = workload.Points
	RetentionRule = retention.Rule
	RetentionPart = retention.Part
	Lease         = lease.Lease
	Labels        = labels.Set
	Reason        = reason.Reason
)

// The phases in which a migration ends.
const (
	Done       = migration.Done
	RolledBack = migration.RolledBack
)

// The policies of a move.
const (
	Gentle   = migration.Gentle
	Fast     = migration.Fast
	MustMove = migration.MustMove
)
