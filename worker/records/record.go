// Package records keeps what a worker knows of each workload across restarts and reboots. Start with Record; Store has
// them on disk and in memory.
package records

import (
	"slices"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/volumes"
	"drover/worker/keeper"
	"drover/worker/tree/cgroup"
)

// States of a record that no status shows.
const (
	Gone     workload.State = "gone"     // only the epoch is remembered
	Reserved workload.State = "reserved" // a reservation for an incoming tree
)

// Record is a workload's stored state. It survives worker restarts and reboots.
type Record struct {
	Format int `json:"format,omitempty"` // Format; 0 is the first release's

	Spec  workload.Spec   `json:"spec"`
	Epoch migration.Epoch `json:"epoch"` // the newest seen for this name
	State workload.State  `json:"state"`
	Boot  string          `json:"boot"` // the kernel's boot id when the tree lived
	// Raised tells Epoch apart from that of the tree; see TreeEpoch.
	Raised Raised `json:"raised,omitzero"`

	Pid   int    `json:"pid,omitempty"`
	Birth uint64 `json:"birth,omitempty"` // keeper.Birth; detects pid reuse
	Place Place  `json:"place"`
	// Service is the service of this host that the workload was adopted from.
	Service Service `json:"service,omitzero"`
	// AwayNotes are the container.AwayNotes of containers that Place no longer has.
	AwayNotes []string `json:"away_notes,omitempty"`

	// OldData are the volumes of a workload that is Gone. Those that still exist are of no use to it.
	OldData []string `json:"old_data,omitempty"`
	// Outlived says that the workload runs on another host, so that this copy's volumes are moved out of their paths.
	Outlived bool `json:"outlived,omitempty"`

	Migration migration.ID   `json:"migration,omitempty"`
	Role      migration.Role `json:"role,omitempty"`
	// Cold is set while Migration is a cold move.
	Cold *Cold `json:"cold,omitempty"`
	// Barred are the ports that a barrier closes for a tree that arrives live, until the cold members of its set have started.
	Barred []workerapi.Listener `json:"barred,omitempty"`
	// Expected is zero once a tree that has come here is found to work.
	Expected Expected `json:"expected,omitzero"`
	// Flushed says that the files which Migration has brought here live are on the disks.
	Flushed bool `json:"flushed,omitempty"`
	// Undoing says that a rollback has begun to remove those files, so that what is at their paths may be the host's own.
	Undoing bool `json:"undoing,omitempty"`
	// Kept is set for a fenced tree that is still held by the dump of its move.
	Kept *Kept `json:"kept,omitempty"`
	// Options are the options of the tree's dump, which its restore must match.
	Options engine.Options `json:"options,omitzero"`
	// Restoring is what to undo if the restore in progress does not finish. It is nil otherwise.
	Restoring *Restoring `json:"restoring,omitempty"`
	// Notes tell the user which settings the tree lost when it was adopted or restored.
	Notes []string `json:"-"`
	// Displaced is where a restore has put the layer and the log of the container that this host had, or "".
	Displaced string `json:"-"`
	// Before is the state that a migration's source tree returns to on a rollback.
	Before workload.State `json:"before,omitempty"`
	// Added is the number of trailing volumes that were discovered for this migration.
	Added int `json:"added,omitempty"`
	// KeepStopped lists the pids, in the tree's namespace, that were already stopped. They stay stopped when the tree
	// continues.
	KeepStopped []int `json:"keep_stopped,omitempty"`
	// OutputHeld says that the tree's network namespace may have the rules of worker/network/heldoutput.
	OutputHeld bool `json:"output_held,omitempty"`

	ExitKnown bool      `json:"exit_known,omitempty"`
	ExitCode  int       `json:"exit_code,omitempty"`
	Signal    int       `json:"signal,omitempty"`
	Started   time.Time `json:"started,omitzero"` // on this host
	Exited    time.Time `json:"exited,omitzero"`
	// Began is when a tree that has moved here live was started. It is zero for other trees.
	Began time.Time `json:"began,omitzero"`
	// Packages is the Inventory.Packages of such a tree. It counts only while Began is set.
	Packages map[string]string `json:"packages,omitempty"`
	// Uncleared is true while an exited tree's host resources may still exist. Afterwards its address may be reused.
	Uncleared bool `json:"uncleared,omitempty"`

	Between
}

// Kept describes the source of a move whose copy has died on the target, and could not be reclaimed.
type Kept struct {
	Migration migration.ID `json:"migration"` // the holder of its dump
	Until     time.Time    `json:"until"`
	Images    string       `json:"images"` // the directory that has the images of its dump
}

// Format is the format of records that this release writes. docs/compatibility.md lists the formats.
const Format = 2

// Alive reports whether there is a tree, running or not.
func (r Record) Alive() bool {
	switch r.State {
	case workload.Starting, workload.Running, workload.Stopped, workload.Migrating, workload.HeldState, workload.Fenced:
		return true
	}
	return false
}

// Left returns the record that remains when r's workload has left this host. A disarmed service stays disarmed.
func (r Record) Left(epoch migration.Epoch) Record {
	left := Record{Spec: workload.Spec{Name: r.Spec.Name}, Epoch: epoch, State: Gone, AwayNotes: r.AllAwayNotes()}
	left.OldData = slices.Concat(r.OldData, r.Spec.Carried())
	if (r.Service.Disarmed || r.Service.Pinned) && (r.Service.IsUnit() || r.Service.Returns) { // else it was removed with its tree
		left.Spec.Find, left.Service = r.Spec.Find, r.Service
		if r.State != Gone {
			left.Service.Data = r.Spec.Carried()
		}
	}
	return left
}

// AllAwayNotes returns r.AwayNotes and r.Place.AwayNotes, sorted and without duplicates. These marker files exist while
// the files that define the workload on this host are retired.
func (r Record) AllAwayNotes() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.AwayNotes, r.Place.AwayNotes()))))
}

// MayChange refuses an operation on a tree that is being moved or is still starting.
func (r Record) MayChange(what string) error {
	switch r.State {
	case workload.Migrating, workload.HeldState:
		return errs.New(errs.Conflict, "cannot %s service %s: migration %s is moving it", what, r.Spec.Name, r.Migration).
			WithNext("wait for it, or abort it with `drover abort %s`", r.Migration)
	case workload.Starting:
		return errs.New(errs.Conflict, "cannot %s service %s: it is still starting", what, r.Spec.Name)
	}
	return nil
}

// NotOlder refuses a request whose epoch is out of date.
func (r Record) NotOlder(epoch migration.Epoch) error {
	if epoch < r.Epoch {
		return errs.New(errs.Conflict, "service %s is at epoch %d here: a request of epoch %d is out of date", r.Spec.Name, r.Epoch, epoch)
	}
	return nil
}

// Tree returns r's tree for an engine.
func (r Record) Tree() engine.Tree {
	return engine.Tree{Pid: r.Pid, Cgroup: r.Place.Cgroup, Lock: r.Place.Lock}
}

// Watched returns r's tree for the rules about its keeper's age.
func (r Record) Watched() keeper.Tree {
	return keeper.Tree{Spec: r.Spec, State: r.State, OutputHeld: r.OutputHeld}
}

// IsSource reports whether a migration has r's tree as its source.
func (r Record) IsSource() bool {
	return r.Role == migration.Source && (r.State == workload.Migrating || r.State == workload.HeldState)
}

// IsAbandoned reports whether r's tree is the source of a migration while its workload has moved on without it. A
// rollback then fences the tree instead of resuming it.
func (r Record) IsAbandoned() bool { return r.IsSource() && r.Before == workload.Fenced }

// Ended notes how a tree ended.
func (r *Record) Ended(s keeper.State) {
	r.State, r.Exited = workload.Exited, s.At
	r.ExitKnown, r.ExitCode, r.Signal = s.Known, s.Code, s.Signal
	if r.Exited.IsZero() {
		r.Exited = time.Now().UTC()
	}
}

// LeaveCgroup makes r forget the cgroup of an ended tree if the cgroup belongs to a service: the manager may have
// started the service again in it.
func (r *Record) LeaveCgroup() {
	if r.Place.Foreign && r.Service.Name != "" {
		r.Place.Cgroup = ""
	}
}

// Restoring is what to undo if a restore does not finish.
type Restoring struct {
	Before Record     `json:"before"` // the record to go back to
	Files  []Replaced `json:"files,omitempty"`
}

// Replaced is a directory that gets files of a checkpoint.
type Replaced struct {
	Number int `json:"number"` // of the copy
	volumes.Volume
}

// Listed reports whether the workload is on this host, with or without a tree.
func (r Record) Listed() bool { return r.State != Gone && r.State != Reserved }

// Pids lists the processes of the tree. One without a cgroup has ended, and has none.
func (r Record) Pids() []int {
	pids, _ := cgroup.Group(r.Place.Cgroup).Pids()
	return pids
}

// Runs notes the root of a tree that was started or restored, and whether it was left stopped.
func (r *Record) Runs(pid int, birth uint64, stopped bool) {
	if r.State, r.Pid, r.Birth = workload.Stopped, pid, birth; !stopped {
		r.State, r.KeepStopped = workload.Running, nil
	}
}
