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
	reserved workload.State = "reserved" // a place for a tree that comes
)

// record is what is remembered of a workload over the worker's restarts and the host's.
type record struct {
	Format int `json:"format,omitempty"` // recordFormat; 0 is the first release's

	Spec  workload.Spec   `json:"spec"`
	Epoch migration.Epoch `json:"epoch"` // the newest seen for this name
	State workload.State  `json:"state"`
	Boot  string          `json:"boot"` // the kernel's boot id when the tree lived

	Pid   int    `json:"pid,omitempty"`
	Birth uint64 `json:"birth,omitempty"` // as keeper.Birth: tells the root from a later process of its pid
	Place place  `json:"place"`
	// Service is the service of this host that the workload was adopted from.
	Service service `json:"service,omitzero"`

	Migration migration.ID   `json:"migration,omitempty"`
	Role      migration.Role `json:"role,omitempty"`
	// Options are what the tree was dumped with, where it comes from: its restore wants the same.
	Options engine.Options `json:"options,omitzero"`
	// Restoring is what a restore takes back if it does not come to its end; nil for any other record.
	Restoring *restoring `json:"restoring,omitempty"`
	// Notes say which settings the tree lost when it was adopted or restored, for whoever asked for that.
	Notes []string `json:"-"`
	// Before is the state that a lent tree returns to.
	Before workload.State `json:"before,omitempty"`
	// Added is how many of a lent tree's volumes, the last ones, were found for this migration.
	Added int `json:"added,omitempty"`
	// KeepStopped are those that were stopped before the tree was, in its own pid namespace: continuing it leaves them so.
	KeepStopped []int `json:"keep_stopped,omitempty"`
	// OutputHeld says that its network namespace may have the rules of worker/plug.
	OutputHeld bool `json:"output_held,omitempty"`

	ExitKnown bool      `json:"exit_known,omitempty"`
	ExitCode  int       `json:"exit_code,omitempty"`
	Signal    int       `json:"signal,omitempty"`
	Started   time.Time `json:"started,omitzero"`
	Exited    time.Time `json:"exited,omitzero"`
	// Uncleared: what stood for a tree that ended by itself may be there yet. Once it is not, the tree's address may be somebody else's.
	Uncleared bool `json:"uncleared,omitempty"`
}

// recordFormat is the format of records that this release writes. docs/compatibility.md lists the formats.
const recordFormat = 2

// alive says whether there is a tree, running or not.
func (r record) alive() bool {
	switch r.State {
	case workload.Starting, workload.Running, workload.Stopped, workload.Migrating, workload.HeldState, workload.Fenced:
		return true
	}
	return false
}

// gone returns what is remembered of r's workload when nothing of it is left here. A service that was disarmed stays so.
func (r record) gone(epoch migration.Epoch) record {
	left := record{Spec: workload.Spec{Name: r.Spec.Name}, Epoch: epoch, State: gone}
	if (r.Service.Disarmed || r.Service.Pinned) && (r.Place.Container == nil || r.Service.Unit != "" || r.Service.Returns) { // else it was removed
		left.Service = r.Service
	}
	return left
}

// store keeps records as one file a workload.
type store struct{ dir string }

// home is a workload's directory: its record, its output.
func (s store) home(name string) string { return filepath.Join(s.dir, "workloads", name) }
func (s store) output(name string) string {
	return filepath.Join(s.home(name), "output")
}
func (s store) file(name string) string { return filepath.Join(s.home(name), "record.json") }

// save returns when the record is on the disk. A reader sees the old one or the new one, also after a power cut.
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
			continue // made, and not yet written when the host went down: nothing was started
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

// bootID is the kernel's boot id.
func bootID() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if len(b) < 36 {
		return ""
	}
	return string(b[:36])
}
