// Package status joins the record with what the hosts have said, into hosts, workloads and migrations as the API shows
// them, with the reasons why they are so. It calls no host and changes nothing. Start with Status, then now.go (what
// decisions see) and shown.go (what people see).
package status

import (
	"sync/atomic"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Status makes the leader's views.
type Status struct {
	// These fields give Status access to other parts of the leader, which themselves depend on Status. Set them before
	// the first call.
	Moves  interface{ Live(migration.ID) LiveMove }
	Leases interface {
		LeaseReasons(record.Workload, time.Time) []reason.Reason
	}
	Offsite  func(record.Workload, time.Time) (*workerapi.OffsiteStatus, []reason.Reason)
	Fetching func(workload string) *api.Fetching
	Points   interface {
		PointReasons(record.Workload, workload.Status, *api.NewestPoint, time.Time) []reason.Reason
		HostReasons(record.Host) []reason.Reason
	}
	TrialOf   func(record.Workload, time.Time) (workerapi.Trial, []reason.Reason)
	OwnCopies func(host string) []reason.Reason // may be nil
	IsBusy    func(workload string) bool        // an order for it is under way; set by services.New

	node  *node.Node
	fleet *fleet.Fleet

	refusals   refusals
	updates    unfinishedUpdates
	drainsNext atomic.Value  // see SetUpcomingDrains
	age        atomic.Uint64 // see Invalidate
}

// New returns the Status for a new leadership term.
func New(n *node.Node, f *fleet.Fleet) *Status { return &Status{node: n, fleet: f} }

// Invalidate expires all cached snapshots of the fleet, so that the next one includes what a command has just reported.
func (v *Status) Invalidate() { v.age.Add(1) }

// Age counts the calls of Invalidate. A snapshot may be reused only at the age at which it was begun.
func (v *Status) Age() uint64 { return v.age.Load() }

// LiveMove is a driver's unreplicated state of a migration. It is lost when the leader changes.
type LiveMove struct {
	Source workerapi.SessionState
	Target workerapi.SessionState
	Waits  []reason.Reason
}
