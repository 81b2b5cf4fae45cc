package agent

import (
	"context"
	"io"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/agent"
	"drover/worker/internal/container/criushim"
	"drover/worker/internal/container/placeholder"
	"drover/worker/internal/doctor"
	"drover/worker/internal/network"
	"drover/worker/internal/released"
	"drover/worker/internal/snapshot/points"
	"drover/worker/internal/tree"
	"drover/worker/internal/tree/execs"
	"drover/worker/internal/workloads"
)

// StandInName is the program name of the CRIU shim: a container runtime starts drover under it, in place of CRIU.
const StandInName = criushim.Name

// StandIn runs the CRIU shim for one request. args are those after the program's name. It returns the exit code.
func StandIn(args []string) int { return criushim.Main(args) }

// SeatName is the program name under which containerd's shim starts drover, in place of runc.
const SeatName = placeholder.Name

// Seat answers one call that containerd's shim makes to SeatName. It returns the exit code.
func Seat(args []string) int { return placeholder.Main(args) }

// Workloads is what a worker needs of its host's workloads. The interface is released and never changes.
type Workloads interface {
	released.Host
	workloadMethods
}

// workloadMethods is the part of Workloads that migrations do not use.
type workloadMethods interface {
	Workloads(ctx context.Context) ([]workload.Status, error)
	Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error)
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error)
	Remove(ctx context.Context, name string, force bool) error
	RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error
	Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error)
	Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret) (workload.Status, error)
	Cede(ctx context.Context, name string) error
	Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	Probe(ctx context.Context, name string, req workerapi.ProbeRequest) (workerapi.ProbeReport, error)
	SetAside() ([]workerapi.SetAside, error)
	Outlived(ctx context.Context, name string, epoch migration.Epoch) error
	// Mute drops what the named workloads send out of a link, until the result is closed.
	Mute(link string, names []string) (io.Closer, error)
	Drill(ctx context.Context, name string, req workerapi.DrillRequest) (workerapi.DrillReport, error)
	Filled(name string)
	Brief(name string) workload.Status
	TimedFence(workload.Status) (network.TimedFence, error)
	Unprotected(ctx context.Context, name string) error
	HoldOutput(ctx context.Context, name string, hold bool) error
	HoldsOutput(name string) bool
	Resume(
		ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret,
	) (workload.Status, error)
	PointsOf(ctx context.Context, name string, tracking released.Tracking) (points.Taker, error)
	Close()
}

// Doctor checks whether trees can move and whether this host can take them. The interface is released and never changes.
type Doctor interface {
	Inspect(ctx context.Context, name string) (workerapi.Inventory, error)
	Judge(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error)
}

// releasedCalls are the calls that an Agent has as methods. They need no more than the released Workloads.
type releasedCalls interface {
	workerapi.Worker
	workerapi.Disasters
	workerapi.Verifier
}

// onlyReleasedCalls refuses all other calls before they have any effect.
func onlyReleasedCalls(all workerapi.Calls) workerapi.Calls {
	return workerapi.CallsOf(struct{ releasedCalls }{all})
}

// foreignWorkloads adapts a program's own Workloads to the live interface. Steps that it has no method for do nothing.
type foreignWorkloads struct {
	tree.Host
	workloadMethods
	unsupported
}

// unsupported supplies the API calls that Workloads lacks; they fail with errs.Unavailable. Its methods are embedded
// one level deeper than those of workloadMethods, so Go selects them last.
type unsupported struct{ workerapi.Calls }

func (w foreignWorkloads) Relinquish(ctx context.Context, name string) error {
	return w.Cede(ctx, name)
}

func (w foreignWorkloads) Superseded(ctx context.Context, name string, epoch migration.Epoch) error {
	return w.Outlived(ctx, name, epoch)
}

func (w foreignWorkloads) PointsOf(ctx context.Context, name string, tracking workloads.Tracking) (points.Taker, error) {
	return w.workloadMethods.PointsOf(ctx, name, released.TrackerOf(tracking))
}

func (w foreignWorkloads) TreeEpoch(name string) migration.Epoch { return w.Brief(name).Epoch }

func (foreignWorkloads) Locate(context.Context, workload.Spec) (workload.Status, error) {
	return workload.Status{}, errs.New(errs.Unavailable, "this worker knows only its services")
}

func (foreignWorkloads) BetweenPoints(context.Context, string) (func(), error) { return func() {}, nil }
func (foreignWorkloads) Execs() *execs.Set                                     { return &execs.Set{} }
func (foreignWorkloads) Has(string) bool                                       { return true }
func (foreignWorkloads) KeepNetwork(context.Context) func()                    { return func() {} }
func (foreignWorkloads) OutlastLeased(context.Context)                         {}
func (foreignWorkloads) Pin(context.Context, string) error                     { return nil }

// liveDoctor adapts a Doctor to the live interface. It returns nil for nil.
func liveDoctor(d Doctor) agent.Doctor {
	switch d := d.(type) {
	case nil:
		return nil
	case doctor.Doctor:
		return agent.DoctorOf(d)
	}
	return foreignDoctor{d}
}

// foreignDoctor adapts a program's own Doctor, which cannot inspect trees that are not workloads.
type foreignDoctor struct{ Doctor }

func (d foreignDoctor) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	return d.Judge(ctx, inv)
}

func (foreignDoctor) WithTrees(func(context.Context) ([]workload.Status, error)) (agent.Doctor, error) {
	return nil, errs.New(errs.Unavailable, "this worker's doctor looks only at services")
}
