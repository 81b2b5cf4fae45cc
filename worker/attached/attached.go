// Package attached makes a workload's start files, jobs and accounts follow it. They travel as a Bundle, from the source of a move
// to its target and in checkpoints.
//
// A bundle is installed before the workload runs, and undone if the workload does not stay. Jobs are on while the
// workload's record says that this host may run it; a loop compares the two every second. Start with reconcile.go.
package attached

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/startfiles"
	"drover/worker/host/accounts"
	"drover/worker/host/packages"
	"drover/worker/jobs"
	"drover/worker/resources"
)

// Bundle is what goes with a workload besides its tree and volumes.
type Bundle struct {
	Read time.Time `json:"read,omitzero"`
	Unit string    `json:"unit,omitempty"`
	// HasUnit says that Files has the file that defines Unit.
	HasUnit bool           `json:"has_unit,omitempty"`
	Project string         `json:"project,omitempty"` // of compose; all its containers bring its files
	Files   startfiles.Set `json:"files,omitzero"`
	Jobs    []jobs.Job     `json:"jobs,omitempty"`
	// Accounts are those of its host, with the hashes of their passwords; see accounts.go.
	Accounts accounts.Table `json:"accounts,omitzero"`
	// Packages are those that a unit needs besides its programs'. Only the doctor's outline has them.
	Packages []packages.Need `json:"packages,omitempty"`

	accountsRead accounts.Stamp
}

func (b Bundle) isEmpty() bool { return len(b.Files.Roots)+len(b.Jobs) == 0 && !b.needsAccounts() }

// parseBundle reads and checks what another host has sent or stored.
func parseBundle(text []byte) (b Bundle, err error) {
	if err := json.Unmarshal(text, &b); err != nil {
		return b, errs.New(errs.Invalid, "read the list of start files and jobs: %w", err)
	}
	for _, j := range b.Jobs {
		err = cmp.Or(err, j.Validate())
	}
	return b, cmp.Or(err, b.Files.Validate(), b.Accounts.Validate())
}

// Controller looks after the start files and jobs of a host's workloads. It takes no workload's lock. A nil Controller,
// which a drill has, installs nothing.
type Controller struct {
	// Unmanaged lists the services of this host that are no workloads.
	Unmanaged func(context.Context) ([]workerapi.Service, error)

	here *resources.Host
	log  *slog.Logger
	boot string
	// OnStartFiles is told the paths of a workload's settings and code, the others that those name, and the start files that
	// its bundle carries. Only units and compose projects are carried then. It is set before any method is called.
	OnStartFiles func(name string, start, named, carried []string)
	// HasHadOthers is local.Controller's. It is set likewise, and may be nil.
	HasHadOthers func(from string) bool

	accounts *accounts.Store

	mu  sync.Mutex // guards all, and the files that its values describe
	all map[string]*state

	shown sync.Map // the names of each workload's jobs, for a status that must not wait for mu
}

// state is what a host remembers of one workload, also after it has left. It is stored beside the workload's record.
type state struct {
	Jobs []jobs.Job `json:"jobs,omitempty"`
	// Gated says that the jobs may be behind their gate, and Protected that they stay so on the owner.
	Gated     bool `json:"gated,omitempty"`
	Protected bool `json:"protected,omitempty"`
	// PausedBy is the migration that has switched the jobs off.
	PausedBy migration.ID `json:"paused_by,omitempty"`
	// HandedBack says that the jobs are this host's own once the workload is gone.
	HandedBack bool `json:"handed_back,omitempty"`

	Arrival *arrival `json:"arrival,omitempty"`
	// Sent outlines the start files as they last went to another host.
	Sent startfiles.Set `json:"sent,omitzero"`
	// Differs outlines the former owner's start files that could not be installed. Late are the paths that were changed
	// here after they had been sent. Both are problems while the workload's directory of differences exists.
	Differs startfiles.Set `json:"differs,omitzero"`
	Late    []string       `json:"late,omitempty"`

	name           string
	saved          []byte         // what its file has
	sending        startfiles.Set // becomes Sent when the workload leaves; a move that fails leaves no other copy
	sentBy         migration.ID   // of sending
	ports          []int          // on which the doctor last saw the workload listen
	isRestoring    bool
	isRefused      bool      // by the last call of Protect
	unitsStopped   bool      // since the jobs were switched off, or the worker has started
	unitsRetired   bool      // likewise, of those that start the workload itself
	nextSurvey     time.Time // of a protected workload's jobs
	nextCompare    time.Time // of Differs
	socketsWaitFor int       // the root of the tree that had the sockets when their units were last asked
	failsSince     time.Time
}

const stateFile = "attached.json"

// New returns the Controller of a host. boot is the kernel's boot id.
func New(here *resources.Host, boot string) *Controller {
	c := &Controller{here: here, log: here.Log, boot: boot, all: map[string]*state{}}
	c.accounts = accounts.New("", here.Store.Dir(), c.settled)
	return c
}

// Load reads the stored states. It is called before any other method.
func (c *Controller) Load() error {
	if c == nil {
		return nil
	}
	homes, err := os.ReadDir(c.here.Store.Home(""))
	for _, home := range homes {
		s := &state{name: home.Name()}
		if s.saved, err = os.ReadFile(c.fileOf(s)); errors.Is(err, fs.ErrNotExist) {
			err = nil
			continue
		}
		if err = cmp.Or(err, json.Unmarshal(s.saved, s)); err != nil {
			return errs.New(errs.Failed, "read %s: %w", c.fileOf(s), err).WithNext("move the file away, and check the jobs of service %s by hand", s.name)
		}
		c.all[s.name] = s
		c.shown.Store(s.name, jobs.Names(s.Jobs))
	}
	return err
}

func (c *Controller) fileOf(s *state) string {
	return filepath.Join(c.here.Store.Home(s.name), stateFile)
}

// change calls f with a workload's state under the lock, and saves the state, also after an error.
func (c *Controller) change(name string, f func(*state) error) error {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := cmp.Or(c.all[name], &state{name: name})
	c.all[name] = s
	return cmp.Or(f(s), c.saveLocked(s))
}

// saveLocked writes a state if it has changed. One that says nothing has no file.
func (c *Controller) saveLocked(s *state) error {
	c.shown.Store(s.name, jobs.Names(s.Jobs))
	var text []byte
	var err error
	if len(s.Jobs)+len(s.Sent.Roots) > 0 || s.Arrival != nil || s.hasDifferences() {
		text, err = json.Marshal(s)
	}
	switch {
	case err != nil || bytes.Equal(text, s.saved):
	case text == nil:
		err = errs.Except(os.Remove(c.fileOf(s)), fs.ErrNotExist)
	default:
		err = cmp.Or(os.MkdirAll(filepath.Dir(c.fileOf(s)), 0o700), durable.Replace(c.fileOf(s), text))
	}
	if err == nil {
		s.saved = text
	}
	return errs.WrapAs(errs.Failed, err, "save the start files and jobs of service %s", s.name)
}

// Jobs returns the names of the jobs that followed a workload when this host last searched for them.
func (c *Controller) Jobs(name string) []string {
	if c == nil {
		return nil
	}
	value, _ := c.shown.Load(name)
	names, _ := value.([]string)
	return names
}

// OwnJobs returns those of the names under which this host runs a job that follows none of its workloads, past or present.
func (c *Controller) OwnJobs(ctx context.Context, names []string) ([]string, error) {
	if c == nil {
		return nil, nil
	}
	for _, r := range c.here.Store.All() {
		known := c.Jobs(r.Spec.Name)
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(known, name) })
	}
	return jobs.Ungated(ctx, names)
}

// files returns this host's files without the volumes of its workloads, and without more.
func (c *Controller) files(more ...workload.Volume) (h startfiles.Host) {
	h.Volumes = []string{c.here.Store.Dir()}
	for _, v := range more {
		h.Volumes = append(h.Volumes, v.Host, v.Inside)
	}
	for _, r := range c.here.Store.Others("") {
		h.Volumes = append(h.Volumes, r.Spec.Carried()...)
	}
	return h
}
