// Package agent starts the worker daemon, for cmd/drover and for other programs. Start with New.
//
// It is a thin shell around worker/internal/agent, where the daemon's code is. config.go passes the settings on, and
// released.go adapts the parts that a program supplies itself.
package agent

import (
	"context"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/internal/agent"
	"drover/worker/internal/session"
)

// Version is reported in HostFacts. The main package sets it.
var Version = "dev"

// Agent is a worker. It implements workerapi.Worker, and has the method Run, which serves until its context is done.
type Agent struct {
	daemon
	*session.Registry
}

// daemon lists the methods of the live agent that are public.
type daemon interface {
	releasedCalls
	// Run recovers the journal's sessions and serves until ctx is done. Workloads keep running after it. It returns nil
	// after a clean shutdown.
	Run(ctx context.Context) error
}

var _ daemon = (*Agent)(nil)

// New prepares a worker's directories, journal and workloads, but does not serve yet. The caller must call Run, which
// also releases those resources.
func New(cfg Config) (*Agent, error) {
	live, err := agent.New(cfg.live())
	if err != nil {
		return nil, err
	}
	return &Agent{live, live.Registry}, nil
}

// CheckSpill creates the directory Config.StoreSpill and checks that stores can spill to it.
func CheckSpill(dir string) error { return agent.CheckSpill(dir) }

// Both of Agent's embedded fields have the methods below, so Go promotes neither.

// Open implements workerapi.Worker.
func (a Agent) Open(ctx context.Context, req workerapi.OpenRequest) (workerapi.SessionState, error) {
	return a.daemon.Open(ctx, req)
}

// Session implements workerapi.Worker.
func (a Agent) Session(ctx context.Context, id migration.ID) (workerapi.SessionState, error) {
	return a.daemon.Session(ctx, id)
}

// Watch implements workerapi.Worker.
func (a Agent) Watch(ctx context.Context, id migration.ID, after uint64, f func(workerapi.Event) error) error {
	return a.daemon.Watch(ctx, id, after, f)
}

// CutOver implements workerapi.Worker.
func (a Agent) CutOver(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	return a.daemon.CutOver(ctx, id, epoch)
}

// Decide implements workerapi.Worker.
func (a Agent) Decide(ctx context.Context, id migration.ID, v migration.Verdict, epoch migration.Epoch) (workerapi.SessionState, error) {
	return a.daemon.Decide(ctx, id, v, epoch)
}

// Confirm implements workerapi.Worker.
func (a Agent) Confirm(ctx context.Context, id migration.ID, epoch migration.Epoch) (workerapi.SessionState, error) {
	return a.daemon.Confirm(ctx, id, epoch)
}

// SetBandwidth implements workerapi.Worker.
func (a Agent) SetBandwidth(ctx context.Context, id migration.ID, bytesPerSecond int64) error {
	return a.daemon.SetBandwidth(ctx, id, bytesPerSecond)
}
