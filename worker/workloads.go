package worker

import (
	"context"
	"io"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/execs"
	"drover/worker/network"
	"drover/worker/points"
	"drover/worker/service"
	"drover/worker/tree"
)

// Workloads is all that the agent needs of its host's workloads. *service.Host implements it and documents the methods.
type Workloads interface {
	tree.Host
	workloadCalls
	outputHolder

	// Queries.
	Has(name string) bool
	Brief(name string) workload.Status
	TreeEpoch(name string) migration.Epoch
	Locate(ctx context.Context, spec workload.Spec) (workload.Status, error)
	SetAside() ([]workerapi.SetAside, error)
	Execs() *execs.Set

	// Ownership and leases.
	Relinquish(ctx context.Context, name string) error
	Superseded(ctx context.Context, name string, epoch migration.Epoch) error
	TimedFence(workload.Status) (network.TimedFence, error)
	OutlastLeased(ctx context.Context)

	// The network.
	Mute(link string, names []string) (io.Closer, error)
	KeepNetwork(ctx context.Context) (stop func())

	// Restore points.
	PointsOf(ctx context.Context, name string, tracking service.Tracking) (points.Taker, error)
	BetweenPoints(ctx context.Context, name string) (done func(), err error)
	Pin(ctx context.Context, name string) error
	Unprotected(ctx context.Context, name string) error
	Drill(ctx context.Context, name string, req workerapi.DrillRequest) (workerapi.DrillReport, error)
	Rehearse(ctx context.Context, req workerapi.RehearsalRequest) ([]workerapi.Rehearsal, error)
	Filled(name string)

	Close()
}

// workloadCalls is the part of workerapi.Calls that package workloads implements. Agent embeds it, so a call that
// is listed here is served, unless Agent or service has a method of that name.
type workloadCalls interface {
	Workloads(ctx context.Context) ([]workload.Status, error)
	Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error)
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error)
	Remove(ctx context.Context, name string, force bool) error
	RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error
	Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error)
	Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret) (workload.Status, error)
	Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	Probe(ctx context.Context, name string, req workerapi.ProbeRequest) (workerapi.ProbeReport, error)
	CheckArrival(ctx context.Context, name string, within time.Duration) ([]reason.Reason, error)
	StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	StartOnFiles(ctx context.Context, name string, req workerapi.FilesRequest) (workload.Status, error)
	Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error)
	Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error)
	Release(ctx context.Context, name string, epoch migration.Epoch) error
	Rearm(ctx context.Context, req workerapi.RearmRequest) (workerapi.Disarmed, error)
	Data(ctx context.Context, dirs []string) ([]workerapi.DataSeen, error)
	Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error)
	SendFiles(ctx context.Context, name string, send func([]byte) error) error
	StageFiles(ctx context.Context) (io.ReadWriteCloser, error)
	Unmanaged(ctx context.Context) ([]workerapi.Service, error)
	Stale(ctx context.Context) (map[string][]string, error)
}

// outputHolder is the part of Workloads that holds output, and restores connections.
type outputHolder interface {
	HoldOutput(ctx context.Context, name string, hold bool) error
	HoldsOutput(name string) bool
	Resume(
		ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret,
	) (workload.Status, error)
}
