package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// NewClient returns a Worker that is called through c, whose transport knows the address (link.Pool.HTTP). It returns
// the worker's own errors, or errs.Unavailable if the connection fails; the call may then have taken effect.
func NewClient(c *http.Client) Worker {
	straight := *c
	// A redirect means a malformed path, such as an empty name. Do not follow it.
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client{http: &straight}
}

// client implements Calls by sending requests.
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
	findings, err := callCheckTarget(ctx, c.http, inv)
	CodePreviousFindings(findings)
	return findings, err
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
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret,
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

func (c client) StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return callStartAgain(ctx, c.http, name, epochCall{epoch})
}

func (c client) RestoreSet(ctx context.Context, req SetRestore) ([]workload.Status, error) {
	return callRestoreSet(ctx, c.http, req)
}

func (c client) DrillSet(ctx context.Context, req SetDrill) ([]DrillReport, error) {
	return callDrillSet(ctx, c.http, req)
}

func (c client) StartOnFiles(ctx context.Context, name string, req FilesRequest) (workload.Status, error) {
	return callStartOnFiles(ctx, c.http, name, req)
}

func (c client) Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error) {
	return callRestart(ctx, c.http, name, stopCall{Grace: grace})
}

func (c client) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	return callUpdate(ctx, c.http, spec.Name, updateCall{spec, epoch, grace})
}

func (c client) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	return callRelease(ctx, c.http, name, epochCall{epoch})
}

func (c client) KeepAddress(ctx context.Context, spec workload.Spec) (string, error) {
	return callKeepAddress(ctx, c.http, spec)
}

func (c client) Rearm(ctx context.Context, req RearmRequest) (Disarmed, error) {
	return callRearm(ctx, c.http, req)
}

func (c client) Data(ctx context.Context, dirs []string) ([]DataSeen, error) {
	return callData(ctx, c.http, dataCall{dirs})
}

func (c client) Examine(ctx context.Context, spec workload.Spec) (Inventory, error) {
	return callExamine(ctx, c.http, spec)
}

func (c client) Exec(ctx context.Context, name string, req ExecRequest) (io.ReadWriteCloser, error) {
	return callExec(ctx, c.http, name, req)
}

func (c client) Remains(ctx context.Context, name string) (Remains, error) {
	return callRemains(ctx, c.http, name)
}

func (c client) PointSpec(ctx context.Context, name string, key keyring.Secret) (workload.Spec, error) {
	return callPointSpec(ctx, c.http, name, keyCall{key})
}

func (c client) StoreBackup(ctx context.Context, piece BackupPiece) (string, error) {
	return callStoreBackup(ctx, c.http, piece)
}

func (c client) CheckOffsite(ctx context.Context, name, target string) error {
	return callCheckOffsite(ctx, c.http, offsiteCall{name, target})
}

func (c client) OffsitePoints(ctx context.Context, name, target string) ([]OffsitePoint, error) {
	var all []OffsitePoint
	err := callOffsitePoints(ctx, c.http, offsiteCall{name, target}, func(p OffsitePoint) error {
		all = append(all, p)
		return nil
	})
	return all, err
}

func (c client) FetchPoint(ctx context.Context, name string, from PointRef, progress func(Copied) error) error {
	return callFetchPoint(ctx, c.http, pointCall{Workload: name, From: from}, progress)
}

func (c client) VerifyOffsite(ctx context.Context, name string, at PointRef, progress func(Copied) error) error {
	return callVerifyOffsite(ctx, c.http, pointCall{Workload: name, From: at}, progress)
}

func (c client) PointFiles(ctx context.Context, name string, from PointRef, q FilesQuery, send func(FilesPiece) error) error {
	return callPointFiles(ctx, c.http, pointCall{name, from, q}, send)
}

func (c client) KeepSource(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	return callKeepSource(ctx, c.http, id, verdictCall{Epoch: epoch})
}

func (c client) VerifyPoints(ctx context.Context, name string, req VerifyRequest) (Verified, error) {
	return callVerifyPoints(ctx, c.http, name, req)
}

func (c client) RevokeLease(ctx context.Context, name string, r lease.Revocation) (time.Duration, error) {
	return callRevokeLease(ctx, c.http, name, r)
}

func (c client) Unmanaged(ctx context.Context) ([]Service, error) {
	return callUnmanaged(ctx, c.http)
}

func (c client) ExamineAll(ctx context.Context, specs []workload.Spec, f func(Examined) error) error {
	return callExamineAll(ctx, c.http, specs, f)
}

func (c client) Stale(ctx context.Context) (map[string][]string, error) {
	return callStale(ctx, c.http)
}

func (c client) Needs(ctx context.Context, name string) (Needs, error) {
	return callNeeds(ctx, c.http, name)
}

func (c client) Prepare(ctx context.Context, order PrepareOrder, send func(PrepareReport) error) error {
	return callPrepare(ctx, c.http, order, send)
}

func (c client) SendNeeded(ctx context.Context, file NeededFile, send func([]byte) error) error {
	return callSendNeeded(ctx, c.http, file, send)
}

func (c client) ReceiveNeeded(ctx context.Context, piece NeededPiece) error {
	return callReceiveNeeded(ctx, c.http, piece)
}

func (c client) OwnCopies(ctx context.Context, units []string) ([]OwnCopy, error) {
	return callOwnCopies(ctx, c.http, units)
}

func (c client) Passing(ctx context.Context, q PassingQuery) ([]routes.Transit, error) {
	return callTransit(ctx, c.http, q)
}

func (c client) Reset(ctx context.Context, workload string, connections []routes.Connection) error {
	return callReset(ctx, c.http, connectionsCall{workload, connections})
}

func (c client) Connected(ctx context.Context, workload string, connections []routes.Connection) (bool, error) {
	return callConnected(ctx, c.http, connectionsCall{workload, connections})
}

func (c client) CheckRange(ctx context.Context, n routes.Network) error {
	return callCheckRange(ctx, c.http, n)
}
