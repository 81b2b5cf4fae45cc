package api

import (
	"context"
	"net/http"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// Services are the calls that keep a workload going from one tree to the next. The result of NewClient has them; use
// ServicesOf. A coordinator of release 0.2.0 answers each with errs.NotFound.
type Services interface {
	// StartWorkload starts an ended workload on its owner, from the files there. It does nothing if the workload runs.
	StartWorkload(ctx context.Context, name string) (Workload, error)
	// RestartWorkload ends the tree, if there is one, and starts another. grace is as for Stop.
	RestartWorkload(ctx context.Context, name string, grace time.Duration) (Workload, error)
	// UpdateWorkload gives a workload another spec, and keeps its files, output and restore points. It restarts a running
	// tree if that cannot take the change. If the new spec does not start, the old one runs again.
	UpdateWorkload(ctx context.Context, name string, req UpdateRequest) (Updated, error)
	// Release forgets an adopted workload, and leaves its tree running.
	Release(ctx context.Context, name string) (Removal, error)
	// Rearm lets a host start a unit again that a workload has taken elsewhere. Without req.Confirm it only reports.
	Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error)
	// Examine is Doctor for a running tree that has not been adopted. It changes nothing.
	Examine(ctx context.Context, req ExamineRequest) (DoctorReport, error)
}

// UpdateRequest asks for another spec.
type UpdateRequest struct {
	Spec   workload.Spec `json:"spec"` // all of it
	Grace  time.Duration `json:"grace_ns,omitempty"`
	DryRun bool          `json:"dry_run,omitempty"`
}

// Updated is the result of an update, or what it would be.
type Updated struct {
	Workload  Workload `json:"workload"`
	Changed   bool     `json:"changed"`
	Restarted bool     `json:"restarted"`
}

// ExamineRequest names a running tree as an adoption would.
type ExamineRequest struct {
	Spec   workload.Spec `json:"spec"`
	Host   string        `json:"host"`
	Target string        `json:"target"` // as for Doctor
	// Mode is that of the move. Workload names one that exists, in place of Host; of Spec only ResetConnections counts then.
	Mode     migration.Mode `json:"mode,omitempty" since:"7,needed"`
	Workload string         `json:"workload,omitempty" since:"7,needed"`
	// Set says which others move along with Workload.
	Set *SetRequest `json:"set,omitempty" since:"7,needed"`
}

// ServicesOf returns the Services of c. If it has none, each call fails with errs.Unavailable.
func ServicesOf(c Coordinator) Services {
	if s, ok := c.(Services); ok {
		return s
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this coordinator cannot start, change or release workloads")}}}
}

func (c client) StartWorkload(ctx context.Context, name string) (Workload, error) {
	return post[Workload](ctx, c, at("workloads", name, "start"), nil)
}

func (c client) RestartWorkload(ctx context.Context, name string, grace time.Duration) (Workload, error) {
	return post[Workload](ctx, c, at("workloads", name, "restart"), graceCall{grace})
}

func (c client) UpdateWorkload(ctx context.Context, name string, req UpdateRequest) (Updated, error) {
	return post[Updated](ctx, c, at("workloads", name, "update"), req)
}

func (c client) Release(ctx context.Context, name string) (Removal, error) {
	return post[Removal](ctx, c, at("workloads", name, "release"), nil)
}

func (c client) Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	return post[workerapi.Disarmed](ctx, c, at("hosts", host, "rearm"), req)
}

func (c client) Examine(ctx context.Context, req ExamineRequest) (DoctorReport, error) {
	return post[DoctorReport](ctx, c, "/v1/examinations", req)
}
