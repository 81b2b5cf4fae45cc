package api

import (
	"context"
	"io"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// A method and its directive are the whole declaration of a call; package internal/rpc/call explains them.
//go:generate go run drover/internal/rpc/call/generate

// Calls is one host's agent. Every call is idempotent: repeating one that succeeded succeeds and changes nothing.
// Errors are errs.Error values, on both sides of the wire. A call that carries an epoch older than the newest the
// worker has seen for that workload is refused with errs.Conflict.
//
// Releases add methods to it, so another module can implement it only by embedding a Calls.
type Calls interface {
	rpc.Sealed

	// Host describes this host, and Workloads lists its trees. Heartbeats carry both, too.
	//drover:call GET /v1/host
	Host(ctx context.Context) (HostFacts, error)
	//drover:call GET /v1/workloads
	Workloads(ctx context.Context) ([]workload.Status, error)
	// Command starts a maintenance command, at most once per order ID, and returns its state.
	//drover:call POST /v1/commands
	Command(ctx context.Context, order CommandOrder) (CommandState, error)

	// Start starts or adopts spec's tree and returns when it runs.
	//drover:call POST /v1/workloads {spec epoch}
	Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error)
	// Stop asks the program to end, with signal or else in its own way. With a grace it is killed after that time. Without
	// one, a program that does not end is left running, and that is an error. The workload stays listed as exited.
	//drover:call POST /v1/workloads/{name}/stop {signal grace_ns}
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error)
	// Remove forgets an exited workload and its files; force stops it first.
	//drover:call POST /v1/workloads/{name}/remove {force}
	Remove(ctx context.Context, name string, force bool) error
	// RemoveCopy removes the local remains of a workload that another host owns at epoch: a fenced tree, an exited one,
	// or one of an older epoch, which is killed if it runs. It fails with errs.Conflict for the current copy. Volumes
	// are treated as after a move away, unless keepFiles is set.
	//drover:call POST /v1/workloads/{name}/remove-copy {epoch keep_files,omitempty}
	RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error
	// Continue resumes a stopped tree. epoch is the one at which this host owns the workload. A fenced tree, whose
	// workload moved away, is refused (errs.Refused) unless epoch is newer than its own.
	//drover:call POST /v1/workloads/{name}/continue {epoch}
	Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	// Logs copies the workload's output to w; with follow until ctx is done or the tree has exited.
	//drover:call POST /v1/workloads/{name}/logs by-hand
	Logs(ctx context.Context, name string, opts LogOptions, w io.Writer) error

	// Checkpoint writes a complete image of the tree into dir on this host (absolute; made 0700, must not exist or be
	// empty).
	//drover:call POST /v1/workloads/{name}/checkpoint {dir final_state,omitempty}
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (CheckpointReport, error)
	// Restore restores a workload from a checkpoint directory. No workload of that name may be alive here. key decrypts
	// a restore point; checkpoints need none.
	//drover:call POST /v1/workloads/{name}/restore {dir final_state,omitempty epoch,omitempty key,omitempty}
	Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret) (workload.Status, error)

	// Withdraw cancels an order to start, restore or continue a workload at epoch, whose outcome is unknown. It waits
	// for an order in progress. If the order was carried out, nothing changes and the status has its epoch. Otherwise
	// the order is refused if it still arrives.
	//drover:call POST /v1/workloads/{name}/withdraw {epoch}
	Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)

	// Protect makes this host take restore points of a local workload, until it stops running here or Unprotect is
	// called. A later call replaces an earlier one. Status.Points shows the progress.
	//drover:call POST /v1/workloads/{name}/protect
	Protect(ctx context.Context, name string, p Protection) error
	// Unprotect stops taking restore points. If none were being taken, it lets boots start the workload's service
	// again.
	//drover:call POST /v1/workloads/{name}/unprotect
	Unprotect(ctx context.Context, name string) error
	// Points lists the restore points that this host keeps of a workload, the newest first.
	//drover:call GET /v1/workloads/{name}/points
	Points(ctx context.Context, name string) ([]Point, error)
	// DropPoints removes all of a workload's restore points from this host.
	//drover:call DELETE /v1/workloads/{name}/points
	DropPoints(ctx context.Context, name string) error
	// MovePoints hands a workload's restore points over to another host and returns once the other host has them. A
	// repeated call resumes an interrupted one.
	//drover:call POST /v1/workloads/{name}/points/move
	MovePoints(ctx context.Context, name string, m PointsMove) error
	// Cede stops the service manager from starting an exited workload. It refuses if the service is running again.
	//drover:call POST /v1/workloads/{name}/cede
	Cede(ctx context.Context, name string) error
	// Holder returns the machine that answers a short probe for a workload's address, or "" if none does.
	//drover:call POST /v1/workloads/{name}/holder
	Holder(ctx context.Context, name string, at Address) (string, error)
	// Drill restores a workload from a point that this host keeps, in a network of its own and with copies of its
	// files, and removes it again.
	//drover:call POST /v1/workloads/{name}/drill
	Drill(ctx context.Context, name string, req DrillRequest) (DrillReport, error)
	// Probe runs health probes against a local workload.
	//drover:call POST /v1/workloads/{name}/probe
	Probe(ctx context.Context, name string, req ProbeRequest) (ProbeReport, error)

	// Inspect returns what a host must provide to take a workload. It changes nothing.
	//drover:call GET /v1/workloads/{name}/inventory
	Inspect(ctx context.Context, name string) (Inventory, error)
	// Judge checks files, pids, ports, CPU features, memory and versions to see whether this host can take a tree with
	// that inventory. It changes nothing.
	//drover:call POST /v1/judge
	Judge(ctx context.Context, inv Inventory) ([]Finding, error)

	// Open opens this host's session of a migration and returns when it is ready: a target has made its reservation,
	// and a source starts its rounds. No other call creates a session.
	//drover:call POST /v1/sessions
	Open(ctx context.Context, req OpenRequest) (SessionState, error)
	// Session returns a session's state, or errs.NotFound.
	//drover:call GET /v1/sessions/{id}
	Session(ctx context.Context, id migration.ID) (SessionState, error)
	// Watch calls f with each event after sequence number after, until the session ends, ctx is done or f fails. Events
	// are kept for the life of the session, but of consecutive progress events only the newest.
	//drover:call GET /v1/sessions/{id}/events by-hand
	Watch(ctx context.Context, id migration.ID, after uint64, f func(Event) error) error
	// CutOver lets a source that said StepReady freeze its tree.
	//drover:call POST /v1/sessions/{id}/cut-over {epoch}
	CutOver(ctx context.Context, id migration.ID, epoch migration.Epoch) error
	// Decide delivers the verdict and returns once it has been carried out. Commit releases a target's tree, and the
	// answer has the time; a source only records it and stays held for probation. Abort and Reclaim roll the session
	// back. epoch is the verdict's: e for Abort, e+1 for Commit, e+2 for Reclaim.
	//drover:call POST /v1/sessions/{id}/verdict {verdict,omitempty epoch}
	Decide(ctx context.Context, id migration.ID, v migration.Verdict, epoch migration.Epoch) (SessionState, error)
	// Confirm ends a committed session: a source's tree gets its final state, a target drops its images. Only then may a
	// source be dead.
	//drover:call POST /v1/sessions/{id}/confirm {epoch}
	Confirm(ctx context.Context, id migration.ID, epoch migration.Epoch) (SessionState, error)
	// SetBandwidth limits what a source sends, in bytes a second on the wire; 0 is no limit. It takes effect at once.
	//drover:call POST /v1/sessions/{id}/bandwidth {bytes_per_second}
	SetBandwidth(ctx context.Context, id migration.ID, bytesPerSecond int64) error

	// Calls for starting, changing and releasing workloads.

	// StartAgain starts an ended workload from the files on this host, and returns when it runs. If its supervisor has
	// started it meanwhile, that tree gets the epoch.
	//drover:call POST /v1/workloads/{name}/start {epoch}
	StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	// StartOnFiles is Restore without the processes: it starts the workload afresh on the files of a restore point.
	// A start by a service manager that fails is no error: the files stay, and the status has the cause.
	//drover:call POST /v1/workloads/{name}/start-on-files
	StartOnFiles(ctx context.Context, name string, req FilesRequest) (workload.Status, error)
	// RestoreSet restores the members of a set, and lets none run until all can. It returns their states in the request's
	// order. After an error, Withdraw says what has become of each.
	//drover:call POST /v1/sets/restore
	RestoreSet(ctx context.Context, req SetRestore) ([]workload.Status, error)
	// DrillSet is Drill for the members of a set, whose copies reach each other. The reports are in the request's
	// order.
	//drover:call POST /v1/sets/drill
	DrillSet(ctx context.Context, req SetDrill) ([]DrillReport, error)
	// Rehearse starts the members' units afresh on a throw-away copy of this host, and removes that. The results are in
	// the request's order.
	//drover:call POST /v1/sets/rehearse
	Rehearse(ctx context.Context, req RehearsalRequest) ([]Rehearsal, error)
	// SendFiles sends a running workload's files, as a move would take them, in pieces for StageFiles.
	//drover:call POST /v1/workloads/{name}/send-files
	SendFiles(ctx context.Context, name string, send func([]byte) error) error
	// StageFiles returns a stream that takes those pieces, and then answers with a Staged in JSON. The host keeps the files
	// until the stream is closed.
	//drover:call POST /v1/sets/stage
	StageFiles(ctx context.Context) (io.ReadWriteCloser, error)
	// Restart ends a running tree as Stop does, and returns when the next one has lasted a second or has
	// failed. The epoch stays. It fails with errs.Refused if nothing knows how to start the tree.
	//drover:call POST /v1/workloads/{name}/restart {signal=0 grace_ns}
	Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error)
	// Update replaces a workload's spec by the result of Spec.Updated, and restarts a tree that cannot take the change.
	// If the new tree fails at once, the old spec is started again, and that is an error.
	//drover:call POST /v1/workloads/{name}/update by-hand
	Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error)
	// Release forgets an adopted workload, and leaves its tree to its service manager.
	//drover:call POST /v1/workloads/{name}/release {epoch}
	Release(ctx context.Context, name string, epoch migration.Epoch) error
	// KeepAddress has each boot add the address of a released workload. It returns the path of the unit that does so.
	//drover:call POST /v1/kept-addresses
	KeepAddress(ctx context.Context, spec workload.Spec) (string, error)
	// CheckSpare says what TakeSpare would entail, or refuses as that would. Without req.Spare it only refuses the host's own
	// address. It changes nothing.
	//drover:call POST /v1/spare/check
	CheckSpare(ctx context.Context, req SpareRequest) (SpareReport, error)
	// TakeSpare makes req.Spare the host's own address, also for later boots. The host holds req.Address for the workload
	// that gets it next, and goes back if none has within AddressOfferedFor.
	//drover:call POST /v1/spare/take
	TakeSpare(ctx context.Context, req SpareRequest) (Readdressed, error)
	// ReturnSpare undoes TakeSpare, unless a workload has got the address.
	//drover:call POST /v1/spare/return
	ReturnSpare(ctx context.Context, req SpareRequest) (Readdressed, error)
	// InheritAddress has the host keep the address of a workload that is gone. If that was its own, it is so again.
	//drover:call POST /v1/inherited-addresses
	InheritAddress(ctx context.Context, spec workload.Spec) (Readdressed, error)
	// Rearm describes a unit that is disarmed because its workload has left, and with req.Confirm rearms it.
	//drover:call POST /v1/rearm
	Rearm(ctx context.Context, req RearmRequest) (Disarmed, error)
	// Data says when a file in each of these directories last changed.
	//drover:call POST /v1/data {dirs}
	Data(ctx context.Context, dirs []string) ([]DataSeen, error)
	// Examine is Inspect for the running tree that spec would adopt. It changes nothing.
	//drover:call POST /v1/examine
	Examine(ctx context.Context, spec workload.Spec) (Inventory, error)

	// Calls for migrations.

	// KeepSource makes the next Confirm of a committed source keep its tree, frozen and fenced, for
	// migration.KeepSourceFor. A restart of the worker forgets it.
	//drover:call POST /v1/sessions/{id}/keep-source {epoch}
	KeepSource(ctx context.Context, id migration.ID, epoch migration.Epoch) error

	// CheckArrival returns what is wrong with a workload that a move or a recovery has brought here. It answers as soon as
	// nothing is, and at the latest after within.
	//drover:call POST /v1/workloads/{name}/check-arrival {within_ns}
	CheckArrival(ctx context.Context, name string, within time.Duration) ([]reason.Reason, error)

	// Calls for running a command, or copying files, in a workload.

	// Exec starts the command, and returns the stream that carries its input, output and exit code (internal/execwire).
	// Closing the stream ends the command; ctx limits only the start.
	//drover:call POST /v1/workloads/{name}/exec
	Exec(ctx context.Context, name string, req ExecRequest) (io.ReadWriteCloser, error)

	// Calls for surviving the loss of all coordinators.

	// Remains returns what this host has of one workload. It changes nothing.
	//drover:call GET /v1/workloads/{name}/remains
	Remains(ctx context.Context, name string) (Remains, error)
	// PointSpec returns the spec in the newest readable restore point of a workload.
	//drover:call POST /v1/workloads/{name}/points/spec {key,omitempty}
	PointSpec(ctx context.Context, name string, key keyring.Secret) (workload.Spec, error)
	// StoreBackup stores a piece of an encrypted backup of the record. It returns the backup's path.
	//drover:call POST /v1/backups
	StoreBackup(ctx context.Context, piece BackupPiece) (string, error)

	// Calls for the leases of other hosts.

	// RevokeLease ends this host's promises for a workload's lease, also after a reboot. It returns how long ago the host
	// may have made the last one.
	//drover:call POST /v1/workloads/{name}/revoke-lease
	RevokeLease(ctx context.Context, name string, r lease.Revocation) (time.Duration, error)

	// Calls for off-site restore points, and for the files in any point.

	// CheckOffsite fails unless this host can write, list and delete a workload's points at a target.
	//drover:call POST /v1/offsite/check {workload,omitempty target}
	CheckOffsite(ctx context.Context, name, target string) error
	// OffsitePoints lists the points of a workload at a target, or of all for "", by workload and the newest first.
	//drover:call POST /v1/offsite/points {workload,omitempty target} stream
	OffsitePoints(ctx context.Context, name, target string) ([]OffsitePoint, error)
	// FetchPoint copies an off-site point to this host, where Points then lists it. A repeated call copies only
	// what is missing.
	//drover:call POST /v1/offsite/fetch {workload from}
	FetchPoint(ctx context.Context, name string, from PointRef, progress func(Copied) error) error
	// VerifyOffsite reads all of a workload's points at a target. Damage is not an error: OffsitePoints then lists it.
	//drover:call POST /v1/offsite/verify {workload from}
	VerifyOffsite(ctx context.Context, name string, at PointRef, progress func(Copied) error) error
	// PointFiles lists or copies files of a point.
	//drover:call POST /v1/points/files {workload from files,omitzero}
	PointFiles(ctx context.Context, name string, from PointRef, q FilesQuery, send func(FilesPiece) error) error

	// Calls for verifying the restore points on the host.

	// VerifyPoints reads all points that the host keeps of a workload, and repairs what it can by itself. Damage is no
	// error: the result lists it.
	//drover:call POST /v1/workloads/{name}/verify-points
	VerifyPoints(ctx context.Context, name string, req VerifyRequest) (Verified, error)

	// Calls for finding unmanaged services and outdated programs, without changing them.

	// Unmanaged lists the services that are not workloads, also the host's own, by name.
	//drover:call POST /v1/unmanaged
	Unmanaged(ctx context.Context) ([]Service, error)
	// ExamineAll is Examine for several trees, so that it also finds their ties to each other. It calls f once
	// for each, in any order.
	//drover:call POST /v1/unmanaged/examine
	ExamineAll(ctx context.Context, specs []workload.Spec, f func(Examined) error) error
	// Stale returns workload.Status.Stale as it is now, by workload, for those that have any. A status may lag behind.
	//drover:call POST /v1/stale
	Stale(ctx context.Context) (map[string][]string, error)

	// Calls for making a host able to take the workloads of others.

	// Needs returns what one of the host's workloads needs of any host. It changes nothing.
	//drover:call GET /v1/workloads/{name}/needs
	Needs(ctx context.Context, name string) (Needs, error)
	// HostNeeds returns all that the host has installed. It changes nothing.
	//drover:call GET /v1/prepare/host
	HostNeeds(ctx context.Context) (HostNeeds, error)
	// Prepared says for what the host was prepared. It is cheap.
	//drover:call GET /v1/prepare/state
	Prepared(ctx context.Context) (Prepared, error)
	// Prepare follows an order, and reports what is missing afterwards. An apt that it has started outlives the call.
	//drover:call POST /v1/prepare
	Prepare(ctx context.Context, order PrepareOrder, send func(PrepareReport) error) error
	// SendNeeded sends a file or directory in the form of a move's local files.
	//drover:call POST /v1/prepare/send
	SendNeeded(ctx context.Context, file NeededFile, send func([]byte) error) error
	// ReceiveNeeded takes a piece of such a stream. When the last one returns, the files that the host lacked are in place.
	//drover:call POST /v1/prepare/receive
	ReceiveNeeded(ctx context.Context, piece NeededPiece) error
	// OwnCopies returns those of the units that the host would start at boot, apart from those of its workloads.
	// From format 10 on, units may have the names of jobs, which are returned if the host runs such a job of its own.
	//drover:call POST /v1/prepare/copies
	OwnCopies(ctx context.Context, units []string) ([]OwnCopy, error)

	// Calls for the host's local state. A host of protocol.Previous has none of them.

	// LocalState lists what the host has beyond a fresh installation of its packages.
	//drover:call POST /v1/local
	LocalState(ctx context.Context, q LocalQuery) (LocalState, error)
	// DecideLocal replaces the operator's decisions about that.
	//drover:call POST /v1/local/decisions
	DecideLocal(ctx context.Context, d LocalDecisions) error

	// Calls for transit traffic in cluster networks.

	// Passing returns the host's transit traffic: the connections that it forwards for workloads on other hosts.
	//drover:call POST /v1/passing
	Passing(ctx context.Context, q PassingQuery) ([]routes.Transit, error)
	// Connected reports whether a workload that runs on the host may still have one of the connections.
	//drover:call POST /v1/passing/connected {workload connections}
	Connected(ctx context.Context, workload string, connections []routes.Connection) (bool, error)
	// Reset resets connections of a workload on the host, at both ends. Those that it does not have are no error.
	//drover:call POST /v1/passing/reset {workload connections}
	Reset(ctx context.Context, workload string, connections []routes.Connection) error

	// Calls for checking a new cluster network.

	// CheckRange fails with errs.Conflict if an address or a route of the host conflicts with a new network.
	//drover:call POST /v1/ranges/check
	CheckRange(ctx context.Context, n routes.Network) error
}

// Worker is another name for Calls.
type Worker = Calls
