package api

import (
	"cmp"
	"context"
	"io"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	"drover/internal/rpc/call"
)

// A new call needs three entries in this file: a method of Calls, a row in the table, and a method of client. The
// compiler then asks for its implementation.

// Calls is the whole API of a worker: the calls of Worker, which cannot grow, and all later ones. Get one from
// CallsOf. Releases add methods to it, so another module can implement it only by embedding a Calls.
//
// A worker of an older release answers a call that it lacks with rpc.ErrUnknownCall.
type Calls interface {
	rpc.Sealed
	Worker

	// Calls for starting, changing and releasing workloads.

	// StartAgain starts an ended workload from the files on this host, and returns when it runs. If its supervisor has
	// started it meanwhile, that tree gets the epoch.
	StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	// StartOnFiles is Worker.Restore without the processes: it starts the workload afresh on the files of a restore point.
	// A start by a service manager that fails is no error: the files stay, and the status has the cause.
	StartOnFiles(ctx context.Context, name string, req FilesRequest) (workload.Status, error)
	// RestoreSet restores the members of a set, and lets none run until all can. It returns their states in the request's
	// order. After an error, Worker.Withdraw says what has become of each.
	RestoreSet(ctx context.Context, req SetRestore) ([]workload.Status, error)
	// DrillSet is Worker.Drill for the members of a set, whose copies reach each other. The reports are in the request's
	// order.
	DrillSet(ctx context.Context, req SetDrill) ([]DrillReport, error)
	// Restart ends a running tree as Stop does, and returns when the next one has lasted a second or has
	// failed. The epoch stays. It fails with errs.Refused if nothing knows how to start the tree.
	Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error)
	// Update replaces a workload's spec by the result of Spec.Updated, and restarts a tree that cannot take the change.
	// If the new tree fails at once, the old spec is started again, and that is an error.
	Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error)
	// Release forgets an adopted workload, and leaves its tree to its service manager.
	Release(ctx context.Context, name string, epoch migration.Epoch) error
	// KeepAddress has each boot add the address of a released workload. It returns the path of the unit that does so.
	KeepAddress(ctx context.Context, spec workload.Spec) (string, error)
	// Rearm describes a unit that is disarmed because its workload has left, and with req.Confirm rearms it.
	Rearm(ctx context.Context, req RearmRequest) (Disarmed, error)
	// Data says when a file in each of these directories last changed.
	Data(ctx context.Context, dirs []string) ([]DataSeen, error)
	// Examine is Inspect for the running tree that spec would adopt. It changes nothing.
	Examine(ctx context.Context, spec workload.Spec) (Inventory, error)

	// Calls for migrations.

	// KeepSource makes the next Confirm of a committed source keep its tree, frozen and fenced, for
	// migration.KeepSourceFor. A restart of the worker forgets it.
	KeepSource(ctx context.Context, id migration.ID, epoch migration.Epoch) error

	// Calls for running a command, or copying files, in a workload.

	// Exec starts the command, and returns the stream that carries its input, output and exit code (internal/execwire).
	// Closing the stream ends the command; ctx limits only the start.
	Exec(ctx context.Context, name string, req ExecRequest) (io.ReadWriteCloser, error)

	// Calls for surviving the loss of all coordinators.

	// Remains returns what this host has of one workload. It changes nothing.
	Remains(ctx context.Context, name string) (Remains, error)
	// PointSpec returns the spec in the newest readable restore point of a workload.
	PointSpec(ctx context.Context, name string, key atrest.Secret) (workload.Spec, error)
	// StoreBackup stores a piece of an encrypted backup of the record. It returns the backup's path.
	StoreBackup(ctx context.Context, piece BackupPiece) (string, error)

	// Calls for the leases of other hosts.

	// RevokeLease ends this host's promises for a workload's lease, also after a reboot. It returns how long ago the host
	// may have made the last one.
	RevokeLease(ctx context.Context, name string, r lease.Revocation) (time.Duration, error)

	// Calls for off-site restore points, and for the files in any point.

	// CheckOffsite fails unless this host can write, list and delete a workload's points at a target.
	CheckOffsite(ctx context.Context, name, target string) error
	// OffsitePoints lists the points of a workload at a target, or of all for "", by workload and the newest first.
	OffsitePoints(ctx context.Context, name, target string) ([]OffsitePoint, error)
	// FetchPoint copies an off-site point to this host, where Worker.Points then lists it. A repeated call copies only
	// what is missing.
	FetchPoint(ctx context.Context, name string, from PointRef, progress func(Copied) error) error
	// VerifyOffsite reads all of a workload's points at a target. Damage is not an error: OffsitePoints then lists it.
	VerifyOffsite(ctx context.Context, name string, at PointRef, progress func(Copied) error) error
	// PointFiles lists or copies files of a point.
	PointFiles(ctx context.Context, name string, from PointRef, q FilesQuery, send func(FilesPiece) error) error

	// Calls for verifying the restore points on the host.

	// VerifyPoints reads all points that the host keeps of a workload, and repairs what it can by itself. Damage is no
	// error: the result lists it.
	VerifyPoints(ctx context.Context, name string, req VerifyRequest) (Verified, error)

	// Calls for finding unmanaged services and outdated programs, without changing them.

	// Unmanaged lists the services that are not workloads, also the host's own, by name.
	Unmanaged(ctx context.Context) ([]Service, error)
	// ExamineAll is Examine for several trees, so that it also finds their ties to each other. It calls f once
	// for each, in any order.
	ExamineAll(ctx context.Context, specs []workload.Spec, f func(Examined) error) error
	// Stale returns workload.Status.Stale as it is now, by workload, for those that have any. A status may lag behind.
	Stale(ctx context.Context) (map[string][]string, error)

	// Calls for making a host able to take the workloads of others.

	// Needs returns what one of the host's workloads needs of any host. It changes nothing.
	Needs(ctx context.Context, name string) (Needs, error)
	// Prepare follows an order, and reports what is missing afterwards. An apt that it has started outlives the call.
	Prepare(ctx context.Context, order PrepareOrder, send func(PrepareReport) error) error
	// SendNeeded sends a file or directory as a tar stream.
	SendNeeded(ctx context.Context, file NeededFile, send func([]byte) error) error
	// ReceiveNeeded takes a piece of such a stream. When the last one returns, the files that the host lacked are in place.
	ReceiveNeeded(ctx context.Context, piece NeededPiece) error
	// OwnCopies returns those of the units that the host would start at boot, apart from those of its workloads.
	// From format 10 on, units may have the names of jobs, which are returned if the host runs such a job of its own.
	OwnCopies(ctx context.Context, units []string) ([]OwnCopy, error)

	// Calls for transit traffic in cluster networks.

	// Passing returns the host's transit traffic: the connections that it forwards for workloads on other hosts.
	Passing(ctx context.Context, q PassingQuery) ([]routes.Transit, error)
	// Connected reports whether a workload that runs on the host may still have one of the connections.
	Connected(ctx context.Context, workload string, connections []routes.Connection) (bool, error)
	// Reset resets connections of a workload on the host, at both ends. Those that it does not have are no error.
	Reset(ctx context.Context, workload string, connections []routes.Connection) error

	// Calls for checking a new cluster network.

	// CheckRange fails with errs.Conflict if an address or a route of the host conflicts with a new network.
	CheckRange(ctx context.Context, n routes.Network) error
}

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

// The client's methods for the calls that Worker lacks.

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

func (c client) PointSpec(ctx context.Context, name string, key atrest.Secret) (workload.Spec, error) {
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
