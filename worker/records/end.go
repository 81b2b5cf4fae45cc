package records

import (
	"time"

	"drover/internal/model/restart"
	"drover/internal/model/workload"
)

// Between is what a workload keeps from the end of one tree to the start of the next.
type Between struct {
	// End says how the tree has ended, and Last how the one before it did. End.Armed is not stored; see Record.Armed.
	End  *workload.End `json:"end,omitempty"`
	Last *workload.End `json:"last,omitempty"`
	// Stopping says why drover is ending the tree on purpose, such as ByOrder. It is set from the moment that drover
	// begins to do so until the next tree starts.
	Stopping string `json:"stopping,omitempty"`
	// Again says that drover has the workload started again whatever its policy, because somebody has asked for a restart.
	// NextSpec is the spec to try at the restart, if it differs from the present spec.
	Again    bool           `json:"again,omitempty"`
	NextSpec *workload.Spec `json:"next_spec,omitempty"`
	// StopPending is restart.State.StopPending: once the tree's end is recorded, a new one is started.
	StopPending bool `json:"stop_pending,omitempty"`
	// Probation is set on a target until the migration has ended. Until then the source may get the workload back.
	Probation bool `json:"probation,omitempty"`
	// Delay is how long the restart policy waits after End.
	Delay time.Duration `json:"delay_ns,omitempty"`
	// StartDue says that the service manager has yet to be told to start the service.
	StartDue bool `json:"start_due,omitempty"`
	// Asks says that the workload is to start once the cluster's record confirms this host as its owner.
	Asks bool `json:"asks,omitempty"`
	// Settled is the id of the last boot for which the worker has decided whether to start the workload.
	Settled string `json:"settled,omitempty"`
	// AddressKept is the boot in which the host holds the address for the service's next tree.
	AddressKept string `json:"address_kept,omitempty"`
	// SoftReboots is the number of the host's soft reboots when the record was written. It is valid only in a record that
	// was just read.
	SoftReboots int `json:"soft_reboots,omitempty"`
}

// Values of Between.Stopping.
const (
	ByOrder      = restart.ByOrder
	ByCheckpoint = restart.ByCheckpoint
	Relinquished = restart.Relinquished // another host gets the workload
)

// GiveUp notes, after a tree has ended, that its workload now lives on another host, so that no new tree is started
// here.
func (r *Record) GiveUp() { r.Apply(r.Boot, restart.MovedOn{}) }

// HasEnded reports whether the workload is on this host without a tree.
func (r Record) HasEnded() bool { return r.State == workload.Exited || r.State == workload.Lost }

// Armed reports whether this host may start the ended workload again without a new epoch. boot is the kernel's present
// boot id.
func (r Record) Armed(boot string) bool { return r.RestartState(boot).Armed() }

// MayStart reports whether a worker that reads r may start the workload without a new epoch, once its tree has ended.
// boot is the boot id under which the worker runs.
func (r Record) MayStart(boot string) bool {
	if r.Alive() {
		r.State, r.End = workload.Exited, &workload.End{Cause: workload.Crashed}
		if !r.Service.Ends && !r.Service.Arrives {
			r.Service.MarkReturn()
		}
	}
	return r.Armed(boot)
}

// Next returns the record for the tree that follows r's on the same files.
func (r Record) Next(boot string) Record {
	next := Record{Spec: r.Spec, Epoch: r.Epoch, State: workload.Starting, Boot: boot, Service: r.Service}
	next.Place = Place{Volumes: r.Place.Volumes, Made: r.Place.Made, Points: r.Place.Points, Root: r.Place.Root}
	if next.Last, next.Delay = r.End, r.Delay; r.NextSpec != nil {
		next.Spec = *r.NextSpec
	} else { // a restart need not mend it
		next.Expected = r.Expected
	}
	return next
}

// ServiceFor returns r.Service if it belongs to the workload that s describes, and the zero Service otherwise. r may be
// left from an earlier workload that had the same name and another service.
func (r Record) ServiceFor(s workload.Spec) Service {
	unit, was := s.Find.Unit, r.Spec.Find
	unknown := was == workload.Find{} && (unit == "" || r.Service.Name == unit || r.Service.Name == unit+".service")
	if s.Traits().Restarts && (was == s.Find || unknown) {
		return r.Service
	}
	return Service{}
}
