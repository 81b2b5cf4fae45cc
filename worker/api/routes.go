package api

import (
	"cmp"
	"context"
	"io"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc/call"
)

// The table of calls. Each row adds a handler to those of NewHandler, and yields the function that sends its request.
// Package call explains the kinds of row.
var (
	// The host.
	callHost        = call.Plain(row("GET /v1/host"), Calls.Host)
	callCommand     = call.Body(row("POST /v1/commands"), Calls.Command)
	callCheckTarget = call.Body(row("POST /v1/judge"), Calls.Judge)
	callWorkloads   = call.Plain(row("GET /v1/workloads"), Calls.Workloads)
	callStart       = call.Body(row("POST /v1/workloads"),
		func(w Calls, ctx context.Context, in startCall) (workload.Status, error) {
			if err := in.Spec.Validate(); err != nil {
				return workload.Status{}, err
			}
			return w.Start(ctx, in.Spec, in.Epoch)
		})

	// Workloads and their restore points.
	callStop = call.NameBody(row("POST /v1/workloads/{name}/stop"),
		func(w Calls, ctx context.Context, name string, in stopCall) (workload.Status, error) {
			return w.Stop(ctx, name, in.Signal, in.Grace)
		})
	callRemove = call.NameBodyNoReply(row("POST /v1/workloads/{name}/remove"),
		func(w Calls, ctx context.Context, name string, in forceCall) error {
			return w.Remove(ctx, name, in.Force)
		})
	callRemoveCopy = call.NameBodyNoReply(row("POST /v1/workloads/{name}/remove-copy"),
		func(w Calls, ctx context.Context, name string, in copyCall) error {
			return w.RemoveCopy(ctx, name, in.Epoch, in.KeepFiles)
		})
	callContinue = call.NameBody(row("POST /v1/workloads/{name}/continue"),
		func(w Calls, ctx context.Context, name string, in epochCall) (workload.Status, error) {
			return w.Continue(ctx, name, in.Epoch)
		})
	callCheckpoint = call.NameBody(row("POST /v1/workloads/{name}/checkpoint"),
		func(w Calls, ctx context.Context, name string, in imageCall) (CheckpointReport, error) {
			return w.Checkpoint(ctx, name, in.Dir, in.Final)
		})
	callRestore = call.NameBody(row("POST /v1/workloads/{name}/restore"),
		func(w Calls, ctx context.Context, name string, in imageCall) (workload.Status, error) {
			return w.Restore(ctx, name, in.Dir, in.Final, in.Epoch, in.Key)
		})
	callWithdraw = call.NameBody(row("POST /v1/workloads/{name}/withdraw"),
		func(w Calls, ctx context.Context, name string, in epochCall) (workload.Status, error) {
			return w.Withdraw(ctx, name, in.Epoch)
		})
	callProtect    = call.NameBodyNoReply(row("POST /v1/workloads/{name}/protect"), Calls.Protect)
	callUnprotect  = call.NameNoReply(row("POST /v1/workloads/{name}/unprotect"), Calls.Unprotect)
	callPoints     = call.Name(row("GET /v1/workloads/{name}/points"), Calls.Points)
	callDropPoints = call.NameNoReply(row("DELETE /v1/workloads/{name}/points"), Calls.DropPoints)
	callRelinquish = call.NameNoReply(row("POST /v1/workloads/{name}/cede"), Calls.Cede)
	callHolder     = call.NameBody(row("POST /v1/workloads/{name}/holder"), Calls.Holder)
	callMovePoints = call.NameBodyNoReply(row("POST /v1/workloads/{name}/points/move"), Calls.MovePoints)
	callDrill      = call.NameBody(row("POST /v1/workloads/{name}/drill"), Calls.Drill)
	callProbe      = call.NameBody(row("POST /v1/workloads/{name}/probe"), Calls.Probe)
	callInspect    = call.Name(row("GET /v1/workloads/{name}/inventory"), Calls.Inspect)
	callLogs       = copyLogs(row("POST /v1/workloads/{name}/logs"))
	callExec       = call.Upgrade(row("POST /v1/workloads/{name}/exec"),
		func(w Calls, ctx context.Context, name string, in ExecRequest) (io.ReadWriteCloser, error) {
			if err := in.Validate(); err != nil {
				return nil, err
			}
			return w.Exec(ctx, name, in)
		})

	// Starting, changing and releasing workloads.
	callStartAgain = call.NameBody(row("POST /v1/workloads/{name}/start"),
		func(w Calls, ctx context.Context, name string, in epochCall) (workload.Status, error) {
			return w.StartAgain(ctx, name, in.Epoch)
		})
	callStartOnFiles = call.NameBody(row("POST /v1/workloads/{name}/start-on-files"), Calls.StartOnFiles)
	callRestoreSet   = call.Body(row("POST /v1/sets/restore"), Calls.RestoreSet)
	callDrillSet     = call.Body(row("POST /v1/sets/drill"), Calls.DrillSet)
	callRestart      = call.NameBody(row("POST /v1/workloads/{name}/restart"),
		func(w Calls, ctx context.Context, name string, in stopCall) (workload.Status, error) {
			return w.Restart(ctx, name, in.Grace)
		})
	callUpdate = call.NameBody(row("POST /v1/workloads/{name}/update"),
		func(w Calls, ctx context.Context, name string, in updateCall) (workload.Status, error) {
			in.Spec.Name = name
			return w.Update(ctx, in.Spec, in.Epoch, in.Grace)
		})
	callKeepAddress = call.Body(row("POST /v1/kept-addresses"), Calls.KeepAddress)

	callRelease = call.NameBodyNoReply(row("POST /v1/workloads/{name}/release"),
		func(w Calls, ctx context.Context, name string, in epochCall) error {
			return w.Release(ctx, name, in.Epoch)
		})
	callRearm = call.Body(row("POST /v1/rearm"), Calls.Rearm)
	callData  = call.Body(row("POST /v1/data"),
		func(w Calls, ctx context.Context, in dataCall) ([]DataSeen, error) {
			return w.Data(ctx, in.Dirs)
		})
	callExamine = call.Body(row("POST /v1/examine"),
		func(w Calls, ctx context.Context, in workload.Spec) (Inventory, error) {
			if err := in.Validate(); err != nil {
				return Inventory{}, err
			}
			return w.Examine(ctx, in)
		})

	// Migrations.
	callOpen = call.Body(row("POST /v1/sessions"),
		func(w Calls, ctx context.Context, in OpenRequest) (SessionState, error) {
			if err := in.Migration.Valid(); err != nil {
				return SessionState{}, err
			}
			return w.Open(ctx, in)
		})
	callSession = call.Name(row("GET /v1/sessions/{id}"), Calls.Session)
	callCutOver = call.NameBodyNoReply(row("POST /v1/sessions/{id}/cut-over"),
		func(w Calls, ctx context.Context, id migration.ID, in verdictCall) error {
			return w.CutOver(ctx, id, in.Epoch)
		})
	callDecide = call.NameBody(row("POST /v1/sessions/{id}/verdict"),
		func(w Calls, ctx context.Context, id migration.ID, in verdictCall) (SessionState, error) {
			return w.Decide(ctx, id, in.Verdict, in.Epoch)
		})
	callConfirm = call.NameBody(row("POST /v1/sessions/{id}/confirm"),
		func(w Calls, ctx context.Context, id migration.ID, in verdictCall) (SessionState, error) {
			return w.Confirm(ctx, id, in.Epoch)
		})
	callKeepSource = call.NameBodyNoReply(row("POST /v1/sessions/{id}/keep-source"),
		func(w Calls, ctx context.Context, id migration.ID, in verdictCall) error {
			return w.KeepSource(ctx, id, in.Epoch)
		})
	callSetBandwidth = call.NameBodyNoReply(row("POST /v1/sessions/{id}/bandwidth"),
		func(w Calls, ctx context.Context, id migration.ID, in bandwidthCall) error {
			return w.SetBandwidth(ctx, id, in.BytesPerSecond)
		})
	callWatch = watchEvents(row("GET /v1/sessions/{id}/events"))

	// Off-site points, files of points, and verification.
	callCheckOffsite = call.BodyNoReply(row("POST /v1/offsite/check"),
		func(w Calls, ctx context.Context, in offsiteCall) error {
			if err := validWorkload(in.Workload); err != nil {
				return err
			}
			return w.CheckOffsite(ctx, in.Workload, in.Target)
		})
	callOffsitePoints = call.BodyStream(row("POST /v1/offsite/points"),
		func(w Calls, ctx context.Context, in offsiteCall, send func(OffsitePoint) error) error {
			if err := validWorkload(in.Workload); err != nil && in.Workload != "" {
				return err
			}
			all, err := w.OffsitePoints(ctx, in.Workload, in.Target)
			for i := 0; i < len(all) && err == nil; i++ {
				err = send(all[i])
			}
			return err
		})
	callFetchPoint = call.BodyStream(row("POST /v1/offsite/fetch"),
		func(w Calls, ctx context.Context, in pointCall, send func(Copied) error) error {
			if err := validWorkload(in.Workload); err != nil {
				return err
			}
			return w.FetchPoint(ctx, in.Workload, in.From, send)
		})
	callVerifyOffsite = call.BodyStream(row("POST /v1/offsite/verify"),
		func(w Calls, ctx context.Context, in pointCall, send func(Copied) error) error {
			if err := validWorkload(in.Workload); err != nil {
				return err
			}
			return w.VerifyOffsite(ctx, in.Workload, in.From, send)
		})
	callPointFiles = call.BodyStream(row("POST /v1/points/files"),
		func(w Calls, ctx context.Context, in pointCall, send func(FilesPiece) error) error {
			if err := cmp.Or(validWorkload(in.Workload), in.Files.Check()); err != nil {
				return err
			}
			return w.PointFiles(ctx, in.Workload, in.From, in.Files, send)
		})
	callVerifyPoints = call.NameBody(row("POST /v1/workloads/{name}/verify-points"), Calls.VerifyPoints)

	// Leases.
	callRevokeLease = call.NameBody(row("POST /v1/workloads/{name}/revoke-lease"), Calls.RevokeLease)

	// The loss of all coordinators.
	callRemains   = call.Name(row("GET /v1/workloads/{name}/remains"), Calls.Remains)
	callPointSpec = call.NameBody(row("POST /v1/workloads/{name}/points/spec"),
		func(w Calls, ctx context.Context, name string, in keyCall) (workload.Spec, error) {
			return w.PointSpec(ctx, name, in.Key)
		})
	callStoreBackup = call.Body(row("POST /v1/backups"),
		func(w Calls, ctx context.Context, in BackupPiece) (string, error) {
			if err := workload.ValidName("cluster", in.Cluster); err != nil {
				return "", err
			}
			return w.StoreBackup(ctx, in)
		})

	// Unmanaged services.
	callStale      = call.Plain(row("POST /v1/stale"), Calls.Stale)
	callUnmanaged  = call.Plain(row("POST /v1/unmanaged"), Calls.Unmanaged)
	callExamineAll = call.BodyStream(row("POST /v1/unmanaged/examine"),
		func(w Calls, ctx context.Context, specs []workload.Spec, send func(Examined) error) error {
			for _, spec := range specs {
				if err := spec.Validate(); err != nil {
					return err
				}
			}
			return w.ExamineAll(ctx, specs, send)
		})

	// Preparing a host.
	callNeeds         = call.Name(row("GET /v1/workloads/{name}/needs"), Calls.Needs)
	callPrepare       = call.BodyStream(row("POST /v1/prepare"), Calls.Prepare)
	callSendNeeded    = call.BodyStream(row("POST /v1/prepare/send"), Calls.SendNeeded)
	callReceiveNeeded = call.BodyNoReply(row("POST /v1/prepare/receive"), Calls.ReceiveNeeded)
	callOwnCopies     = call.Body(row("POST /v1/prepare/copies"), Calls.OwnCopies)

	// Cluster networks.
	callTransit = call.Body(row("POST /v1/passing"), Calls.Passing)
	callReset   = call.BodyNoReply(row("POST /v1/passing/reset"),
		func(w Calls, ctx context.Context, in connectionsCall) error {
			return w.Reset(ctx, in.Workload, in.Connections)
		})
	callConnected = call.Body(row("POST /v1/passing/connected"),
		func(w Calls, ctx context.Context, in connectionsCall) (bool, error) {
			return w.Connected(ctx, in.Workload, in.Connections)
		})
	callCheckRange = call.BodyNoReply(row("POST /v1/ranges/check"), Calls.CheckRange)
)
