package workloads

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"drover/engine"
	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
)

// States of a record that no status shows.
const (
	gone     workload.State = "gone"     // only the epoch is remembered
	reserved workload.State = "reserved" // a reservation for an incoming tree
)

// record is a workload's stored state. It survives worker restarts and reboots.
type record struct {
	Format int `json:"format,omitempty"` // recordFormat; 0 is the first release's

	Spec  workload.Spec   `json:"spec"`
	Epoch migration.Epoch `json:"epoch"` // the newest seen for this name
	State workload.State  `json:"state"`
	Boot  string          `json:"boot"` // the kernel's boot id when the tree lived

	Pid   int    `json:"pid,omitempty"`
	Birth uint64 `json:"birth,omitempty"` // keeper.Birth; detects pid reuse
	Place place  `json:"place"`
	// Service is the service of this host that the workload was adopted from.
	Service service `json:"service,omitzero"`

	Migration migration.ID   `json:"migration,omitempty"`
	Role      migration.Role `json:"role,omitempty"`
	// Options are the options of the tree's dump, which its restore must match.
	Options engine.Options `json:"options,omitzero"`
	// Restoring is what to undo if the restore in progress does not finish. It is nil otherwise.
	Restoring *restoring `json:"restoring,omitempty"`
	// Notes tell the user which settings the tree lost when it was adopted or restored.
	Notes []string `json:"-"`
	// Before is the state that a lent tree returns to.
	Before workload.State `json:"before,omitempty"`
	// Added is the number of trailing volumes that were discovered for this migration.
	Added int `json:"added,omitempty"`
	// KeepStopped lists the pids, in the tree's namespace, that were already stopped. They stay stopped when the tree
	// continues.
	KeepStopped []int `json:"keep_stopped,omitempty"`
	// OutputHeld says that its network namespace may have the rules of worker/plug.
	OutputHeld bool `json:"output_held,omitempty"`

	ExitKnown bool      `json:"exit_known,omitempty"`
	ExitCode  int       `json:"exit_code,omitempty"`
	Signal    int       `json:"signal,omitempty"`
	Started   time.Time `json:"started,omitzero"`
	Exited    time.Time `json:"exited,omitzero"`
	// Uncleared is true while an exited tree's host resources may still exist. Afterwards its address may be reused.
	Uncleared bool `json:"uncleared,omitempty"`
}

// recordFormat is the format of records that this release writes. docs/compatibility.md lists the formats.
const recordFormat = 2

// alive reports whether there is a tree, running or not.
func (r record) alive() bool {
	switch r.State {
	case workload.Starting, workload.Running, workload.Stopped, workload.Migrating, workload.HeldState, workload.Fenced:
		return true
	}
	return false
}

// gone returns the record that remains when r's workload has left this host. A disarmed service stays disarmed.
func (r record) gone(epoch migration.Epoch) record {
	left := record{Spec: workload.Spec{Name: r.Spec.Name}, Epoch: epoch, State: gone}
	if (r.Service.Disarmed || r.Service.Pinned) && (r.Place.Container == nil || r.Service.Unit != "" || r.Service.Returns) { // else it was removed
		left.Service = r.Service
	}
	return left
}

// store keeps one record file per workload.
type store struct{ dir string }

// home returns the directory of a workload's record and output.
func (s store) home(name string) string { return filepath.Join(s.dir, "workloads", name) }
func (s store) output(name string) string {
	return filepath.Join(s.home(name), "output")
}
func (s store) file(name string) string { return filepath.Join(s.home(name), "record.json") }

// save replaces the record atomically and durably.
func (s store) save(r record) error {
	r.Format = recordFormat
	b, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.home(r.Spec.Name), 0o700); err != nil {
		return errs.New(errs.Failed, "make the directory of workload %s: %w", r.Spec.Name, err)
	}
	if err := durable.Replace(s.file(r.Spec.Name), b); err != nil {
		return errs.New(errs.Failed, "write the record of workload %s: %w", r.Spec.Name, err)
	}
	return nil
}

// load reads all records. One that cannot be read is an error: a worker that forgot a tree could start a second one.
func (s store) load() ([]record, error) {
	if err := os.MkdirAll(filepath.Join(s.dir, "workloads"), 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make the state directory: %w", err)
	}
	entries, err := os.ReadDir(filepath.Join(s.dir, "workloads"))
	if err != nil {
		return nil, err
	}
	var all []record
	for _, e := range entries {
		b, err := os.ReadFile(s.file(e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // the host crashed before the first save, so nothing was started
		}
		var r record
		if err == nil {
			err = json.Unmarshal(b, &r)
		}
		if err == nil && r.Spec.Name != e.Name() {
			err = errs.New(errs.Failed, "it is of workload %q", r.Spec.Name)
		}
		if err != nil {
			return nil, errs.New(errs.Failed, "read the record %s: %w", s.file(e.Name()), err).
				WithNext("see whether its tree runs, end it, and move the file away")
		}
		all = append(all, r)
	}
	return all, nil
}

// bootID returns the kernel's boot id.
func bootID() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if len(b) < 36 {
		return ""
	}
	return string(b[:36])
}
