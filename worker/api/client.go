package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// NewClient returns a Worker that is called through c, whose transport knows the address (link.Pool.HTTP). It returns
// the worker's own errors, or errs.Unavailable if the connection fails; the call may then have taken effect.
//
// The result has all calls of the API; CallsOf gives access to them.
func NewClient(c *http.Client) Worker {
	straight := *c
	// A redirect means a malformed path, such as an empty name. Do not follow it.
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client{http: &straight}
}

// client implements Calls by sending requests. This file has its methods of Worker; routes.go has the others.
type client struct {
	rpc.Seal
	http *http.Client
}

func (c client) Host(ctx context.Context) (HostFacts, error) {
	return callHost(ctx, c.http)
}

func (c client) Command(ctx context.Context, order CommandOrder) (CommandState, error) {
	return callCommand(ctx, c.http, order)
}

func (c client) Judge(ctx context.Context, inv Inventory) ([]Finding, error) {
	return callCheckTarget(ctx, c.http, inv)
}

func (c client) Workloads(ctx context.Context) ([]workload.Status, error) {
	return callWorkloads(ctx, c.http)
}

func (c client) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	return callStart(ctx, c.http, startCall{spec, epoch})
}

func (c client) Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error) {
	return callStop(ctx, c.http, name, stopCall{signal, grace})
}

func (c client) Remove(ctx context.Context, name string, force bool) error {
	return callRemove(ctx, c.http, name, forceCall{force})
}

func (c client) RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	return callRemoveCopy(ctx, c.http, name, copyCall{epoch, keepFiles})
}

func (c client) Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return callContinue(ctx, c.http, name, epochCall{epoch})
}

func (c client) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (CheckpointReport, error) {
	return callCheckpoint(ctx, c.http, name, imageCall{Dir: dir, Final: final})
}

func (c client) Restore(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret,
) (workload.Status, error) {
	return callRestore(ctx, c.http, name, imageCall{dir, final, epoch, key})
}

func (c client) Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return callWithdraw(ctx, c.http, name, epochCall{epoch})
}

func (c client) Protect(ctx context.Context, name string, p Protection) error {
	return callProtect(ctx, c.http, name, p)
}

func (c client) Unprotect(ctx context.Context, name string) error {
	return callUnprotect(ctx, c.http, name)
}

func (c client) Points(ctx context.Context, name string) ([]Point, error) {
	return callPoints(ctx, c.http, name)
}

func (c client) DropPoints(ctx context.Context, name string) error {
	return callDropPoints(ctx, c.http, name)
}

func (c client) Cede(ctx context.Context, name string) error {
	return callRelinquish(ctx, c.http, name)
}

func (c client) Holder(ctx context.Context, name string, at Address) (string, error) {
	return callHolder(ctx, c.http, name, at)
}

func (c client) MovePoints(ctx context.Context, name string, m PointsMove) error {
	return callMovePoints(ctx, c.http, name, m)
}

func (c client) Drill(ctx context.Context, name string, req DrillRequest) (DrillReport, error) {
	return callDrill(ctx, c.http, name, req)
}

func (c client) Probe(ctx context.Context, name string, req ProbeRequest) (ProbeReport, error) {
	return callProbe(ctx, c.http, name, req)
}

func (c client) Inspect(ctx context.Context, name string) (Inventory, error) {
	return callInspect(ctx, c.http, name)
}

func (c client) Logs(ctx context.Context, name string, opts LogOptions, w io.Writer) error {
	return callLogs(ctx, c.http, name, opts, w)
}

func (c client) Open(ctx context.Context, req OpenRequest) (SessionState, error) {
	return callOpen(ctx, c.http, req)
}

func (c client) Session(ctx context.Context, id migration.ID) (SessionState, error) {
	return callSession(ctx, c.http, id)
}

func (c client) CutOver(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	return callCutOver(ctx, c.http, id, verdictCall{Epoch: epoch})
}

func (c client) Decide(ctx context.Context, id migration.ID, v migration.Verdict, epoch migration.Epoch) (SessionState, error) {
	return callDecide(ctx, c.http, id, verdictCall{v, epoch})
}

func (c client) Confirm(ctx context.Context, id migration.ID, epoch migration.Epoch) (SessionState, error) {
	return callConfirm(ctx, c.http, id, verdictCall{Epoch: epoch})
}

func (c client) SetBandwidth(ctx context.Context, id migration.ID, bytesPerSecond int64) error {
	return callSetBandwidth(ctx, c.http, id, bandwidthCall{bytesPerSecond})
}

func (c client) Watch(ctx context.Context, id migration.ID, after uint64, f func(Event) error) error {
	return callWatch(ctx, c.http, id, after, f)
}
