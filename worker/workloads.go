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
)

// workloadCalls is the part of workerapi.Calls that service.Host implements. Agent embeds it, so a call that
// is listed here is served, unless Agent or apiServer has a method of that name.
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
