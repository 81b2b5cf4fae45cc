package api

import (
	"context"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/schedule"
	workerapi "drover/worker/api"
)

// Maintainer is the part of Coordinator for rolling maintenance. Members may read, but only operators and admins see
// the command and its output. Only admins may start or steer a maintenance.
type Maintainer interface {
	// Maintain records a maintenance, which begins at once or with its window. A dry run makes the same checks, numbers
	// the waves as they would be now, predicts their moves, and records nothing.
	//drover:call POST /v1/maintenances {spec dry_run,omitempty} NeedAdmin
	Maintain(ctx context.Context, spec MaintenanceSpec, dryRun bool) (Maintenance, error)
	//drover:call POST /v1/maintenances/{name}/steer {how} NeedAdmin
	SteerMaintenance(ctx context.Context, name string, how Steering) (Maintenance, error)
	// Maintenances returns the recorded maintenances, oldest first.
	//drover:call GET /v1/maintenances NeedMember list
	Maintenances(ctx context.Context) ([]Maintenance, error)
	// WatchMaintenance is like WatchMigration, for a maintenance.
	//drover:call GET /v1/maintenances/{name}/events NeedMember
	WatchMaintenance(ctx context.Context, name string, f func(Maintenance) error) error
}

// Bounds of a maintenance.
const (
	MaxMaintained      = 10_000
	maxWave            = 100
	maxCommand         = 4 << 10
	maxMaintenanceName = 40 // the names of its plans and orders begin with it
)

// MaintenanceSpec asks for a rolling maintenance.
type MaintenanceSpec struct {
	Name     string        `json:"name"`  // "" lets the coordinator choose one
	Hosts    []string      `json:"hosts"` // in the order in which they are taken
	AtOnce   int           `json:"at_once"`
	Command  string        `json:"command"`             // for /bin/sh -c, as root
	NoReboot bool          `json:"no_reboot,omitempty"` // no new boot id is waited for
	Timeout  time.Duration `json:"timeout_ns"`          // for one host, from its command until it is back
	Window   string        `json:"window,omitempty"`    // see schedule.ParseWindow
	Return   bool          `json:"return,omitempty"`    // workloads go back to a host that is done
	// MaxParallel, Options and Split are those of its drains.
	MaxParallel int                   `json:"max_parallel,omitempty"`
	Options     workerapi.MoveOptions `json:"options"`
	Split       bool                  `json:"split,omitempty"`
	// RestartStale restarts, at the end, the workloads on these hosts that map replaced files.
	RestartStale bool `json:"restart_stale,omitempty"`
	// CutAfter is how long connections may pass through a drained host before they are reset. If it is nil, the
	// maintenance waits until they have closed.
	CutAfter *time.Duration `json:"cut_after_ns,omitempty"`
}

// Check validates the spec. The record checks the hosts.
func (s MaintenanceSpec) Check() error {
	switch {
	case strings.TrimSpace(s.Command) == "":
		return errs.New(errs.Invalid, "the command is missing").WithNext("say what each host is to run: --do 'systemctl reboot'")
	case len(s.Command) > maxCommand || strings.ContainsRune(s.Command, 0):
		return errs.New(errs.Invalid, "the command has more than %d bytes, or a NUL", maxCommand).
			WithNext("put it into a script on the hosts")
	case s.AtOnce < 1 || s.AtOnce > maxWave:
		return errs.New(errs.Invalid, "%d hosts at once (--by) is not between 1 and %d", s.AtOnce, maxWave)
	case s.Timeout < 10*time.Second || s.Timeout > 24*time.Hour:
		return errs.New(errs.Invalid, "a timeout of %s is not between 10s and 24h", s.Timeout)
	case s.CutAfter != nil && *s.CutAfter < 0:
		return errs.New(errs.Invalid, "connections cannot be reset after %s", *s.CutAfter)
	case s.MaxParallel < 0:
		return errs.New(errs.Invalid, "%d moves at once are not possible", s.MaxParallel)
	case len(s.Name) > maxMaintenanceName:
		return errs.New(errs.Invalid, "the name of a maintenance has at most %d characters", maxMaintenanceName)
	}
	if s.Name != "" {
		if err := workload.ValidName("maintenance", s.Name); err != nil {
			return err
		}
	}
	if s.Window != "" {
		if _, err := schedule.ParseWindow(s.Window); err != nil {
			return err
		}
	}
	return s.Options.Check()
}

// Maintenance is the recorded state of a rolling maintenance.
type Maintenance struct {
	Spec MaintenanceSpec `json:"spec"`
	// State is running, paused, cancelled, failed or done. In every state, hosts whose command has started are followed
	// to the end.
	State   PlanState        `json:"state"`
	By      string           `json:"by,omitempty"`
	Created time.Time        `json:"created"`
	Ended   time.Time        `json:"ended,omitzero"` // zero while it has anything left to do or to wait for
	Version uint64           `json:"version"`        // the log index of its last change
	Plan    string           `json:"plan,omitempty"` // the last one that it began
	Hosts   []MaintainedHost `json:"hosts"`
	// Stale lists the workloads that still map replaced files. It is nil until all hosts are done. The value is replaced,
	// never modified in place.
	Stale *Staleness `json:"stale,omitempty"`
	// Reasons say what it waits for. They are not recorded.
	Reasons []reason.Reason `json:"reasons,omitempty"`
	// Moves lists the moves that the maintenance made. It is set once the maintenance has ended or failed, and is derived
	// from the recorded migrations.
	Moves []MaintenanceMove `json:"moves,omitempty"`
	// Forecast is the result of a dry run.
	Forecast *MaintenanceForecast `json:"forecast,omitempty"`
	// Warnings are the warnings about the moves of the maintenance's plans.
	Warnings []Warning `json:"warnings,omitempty"`
	// Unmanaged lists the hosts that run services which drover does not manage, or that could not list their services.
	// Only Maintain returns it.
	Unmanaged []Unmanaged `json:"unmanaged,omitempty"`
}

// WayStays means that a workload is not moved and goes down with its host. In contrast, a workload with WayNone stops a
// maintenance.
const WayStays Way = "stays"

// MaintenanceMove is what a maintenance does with a workload on one host.
type MaintenanceMove struct {
	Workload string        `json:"workload"`
	Wave     int           `json:"wave,omitempty"` // in a forecast
	From     string        `json:"from"`
	To       string        `json:"to,omitempty"`
	Way      Way           `json:"way"`
	Pause    time.Duration `json:"pause_ns,omitempty"`
	// Measured is true if Pause was measured: in this move or, for a forecast, in the workload's last move.
	Measured bool          `json:"measured,omitempty"`
	Why      reason.Reason `json:"why,omitzero"` // why the workload does not move, or has to wait
}

// MaintenanceForecast predicts a maintenance that begins now.
type MaintenanceForecast struct {
	Moves []MaintenanceMove `json:"moves"`
	Waves int               `json:"waves"` // the number of waves, from the first, that Moves covers
	// HostTakes is the time from a host's command until it is back. It is a guess unless HostMeasured is set.
	HostTakes    time.Duration `json:"host_takes_ns"`
	HostMeasured bool          `json:"host_measured,omitempty"`
	Takes        time.Duration `json:"takes_ns"` // without the waits for a window
	Ends         time.Time     `json:"ends"`
}

// FindMaintenance returns the named maintenance, or errs.NotFound.
func FindMaintenance(all []Maintenance, name string) (Maintenance, error) {
	for _, m := range all {
		if m.Spec.Name == name {
			return m, nil
		}
	}
	return Maintenance{}, errs.New(errs.NotFound, "no maintenance is called %.100q", name).WithNext("drover list maintenances")
}

// HostStep is a host's stage in a maintenance.
type HostStep string

const (
	StepWaiting   HostStep = "waiting"
	StepDraining  HostStep = "draining"
	StepRunning   HostStep = "running"   // it has the order to run the command
	StepRebooting HostStep = "rebooting" // the command has ended; a new boot id is awaited
	StepChecking  HostStep = "checking"  // a healthy worker is awaited
	StepBack      HostStep = "back"      // uncordoned; its workloads are yet to start or to return
	StepReturning HostStep = "returning"
	StepDone      HostStep = "done"
	StepFailed    HostStep = "failed"
	StepSkipped   HostStep = "skipped"
)

// Out reports whether a host at this step may go down at any moment, or is not known to be back.
func (s HostStep) Out() bool { return s == StepRunning || s == StepRebooting || s == StepChecking }

// MaintainedHost is the status of one host in a maintenance.
type MaintainedHost struct {
	Name  string    `json:"name"`
	Step  HostStep  `json:"step"`
	Since time.Time `json:"since,omitzero"`
	Wave  int       `json:"wave,omitempty"`
	// Moved lists the drained workloads that have yet to return.
	Moved []string `json:"moved,omitempty"`
	// Ran is set if an earlier order may have run, before the operator asked for another.
	Ran bool `json:"ran,omitempty"`
	// Order is the ID of the order to run the command; "" means that it has certainly not run. Boot is the host's boot
	// id at that time.
	Order   string                 `json:"order,omitempty"`
	Boot    string                 `json:"boot,omitempty"`
	Ordered time.Time              `json:"ordered,omitzero"`
	Due     time.Time              `json:"due,omitzero"` // it fails unless it is back by then
	Command workerapi.CommandState `json:"command,omitzero"`
	Took    time.Duration          `json:"took_ns,omitempty"` // from the order until it was back
	Why     reason.Reason          `json:"why,omitzero"`      // why the host failed or was skipped
	// Unmanaged names the services outside drover's control that ran on the host when the command was ordered.
	Unmanaged string `json:"unmanaged,omitempty"`
}

// Steering is an operator's instruction to a maintenance.
type Steering string

const (
	SteerPause  Steering = "pause"
	SteerCancel Steering = "cancel"
	SteerResume Steering = "resume" // hosts that failed go on where they were; no command runs a second time
	SteerAgain  Steering = "again"  // resume; start over on hosts whose command failed, or else on late hosts
	SteerSkip   Steering = "skip"   // resume without the hosts that failed
)
