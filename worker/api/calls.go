package api

import (
	"context"
	"io"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// A new call needs three entries: a method of Calls, a row in the table of routes.go, and a method in client.go. The
// compiler then asks for its implementation.

// Calls is one host's agent. Every call is idempotent: repeating one that succeeded succeeds and changes nothing.
// Errors are errs.Error values, on both sides of the wire. A call that carries an epoch older than the newest the
// worker has seen for that workload is refused with errs.Conflict.
//
// Releases add methods to it, so another module can implement it only by embedding a Calls.
type Calls interface {
	rpc.Sealed

	// Host describes this host, and Workloads lists its trees. Heartbeats carry both, too.
	Host(ctx context.Context) (HostFacts, error)
	Workloads(ctx context.Context) ([]workload.Status, error)
	// Command starts a maintenance command, at most once per order ID, and returns its state.
	Command(ctx context.Context, order CommandOrder) (CommandState, error)

	// Start starts or adopts spec's tree and returns when it runs.
	Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error)
	// Stop asks the program to end, with signal or else in its own way. With a grace it is killed after that time. Without
	// one, a program that does not end is left running, and that is an error. The workload stays listed as exited.
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error)
	// Remove forgets an exited workload and its files; force stops it first.
	Remove(ctx context.Context, name string, force bool) error
	// RemoveCopy removes the local remains of a workload that another host owns at epoch: a fenced tree, an exited one,
	// or one of an older epoch, which is killed if it runs. It fails with errs.Conflict for the current copy. Volumes
	// are treated as after a move away, unless keepFiles is set.
	RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error
	// Continue resumes a stopped tree. epoch is the one at which this host owns the workload. A fenced tree, whose
	// workload moved away, is refused (errs.Refused) unless epoch is newer than its own.
	Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	// Logs copies the workload's output to w; with follow until ctx is done or the tree has exited.
	Logs(ctx context.Context, name string, opts LogOptions, w io.Writer) error

	// Checkpoint writes a complete image of the tree into dir on this host (absolute; made 0700, must not exist or be
	// empty).
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (CheckpointReport, error)
	// Restore restores a workload from a checkpoint directory. No workload of that name may be alive here. key decrypts
	// a restore point; checkpoints need none.
	Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret) (workload.Status, error)

	// Withdraw cancels an order to start, restore or continue a workload at epoch, whose outcome is unknown. It waits
	// for an order in progress. If the order was carried out, nothing changes and the status has its epoch. Otherwise
	// the order is refused if it still arrives.
	Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)

	// Protect makes this host take restore points of a local workload, until it stops running here or Unprotect is
	// called. A later call replaces an earlier one. Status.Points shows the progress.
	Protect(ctx context.Context, name string, p Protection) error
	// Unprotect stops taking restore points. If none were being taken, it lets boots start the workload's service
	// again.
	Unprotect(ctx context.Context, name string) error
	// Points lists the restore points that this host keeps of a workload, the newest first.
	Points(ctx context.Context, name string) ([]Point, error)
	// DropPoints removes all of a workload's restore points from this host.
	DropPoints(ctx context.Context, name string) error
	// MovePoints hands a workload's restore points over to another host and returns once the other host has them. A
	// repeated call resumes an interrupted one.
	MovePoints(ctx context.Context, name string, m PointsMove) error
	// Cede stops the service manager from starting an exited workload. It refuses if the service is running again.
	Cede(ctx context.Context, name string) error
	// Holder returns the machine that answers a short probe for a workload's address, or "" if none does.
	Holder(ctx context.Context, name string, at Address) (string, error)
	// Drill restores a workload from a point that this host keeps, in a network of its own and with copies of its
	// files, and removes it again.
	Drill(ctx context.Context, name string, req DrillRequest) (DrillReport, error)
	// Probe runs health probes against a local workload.
	Probe(ctx context.Context, name string, req ProbeRequest) (ProbeReport, error)

	// Inspect returns what a host must provide to take a workload. It changes nothing.
	Inspect(ctx context.Context, name string) (Inventory, error)
	// Judge checks files, pids, ports, CPU features, memory and versions to see whether this host can take a tree with
	// that inventory. It changes nothing.
	Judge(ctx context.Context, inv Inventory) ([]Finding, error)

	// Open opens this host's session of a migration and returns when it is ready: a target has made its reservation,
	// and a source starts its rounds. No other call creates a session.
	Open(ctx context.Context, req OpenRequest) (SessionState, error)
	// Session returns a session's state, or errs.NotFound.
	Session(ctx context.Context, id migration.ID) (SessionState, error)
	// Watch calls f with each event after sequence number after, until the session ends, ctx is done or f fails. Events
	// are kept for the life of the session, but of consecutive progress events only the newest.
	Watch(ctx context.Context, id migration.ID, after uint64, f func(Event) error) error
	// CutOver lets a source that said StepReady freeze its tree.
	CutOver(ctx context.Context, id migration.ID, epoch migration.Epoch) error
	// Decide delivers the verdict and returns once it has been carried out. Commit releases a target's tree, and the
	// answer has the time; a source only records it and stays held for probation. Abort and Reclaim roll the session
	// back. epoch is the verdict's: e for Abort, e+1 for Commit, e+2 for Reclaim.
	Decide(ctx context.Context, id migration.ID, v migration.Verdict, epoch migration.Epoch) (SessionState, error)
	// Confirm ends a committed session: a source's tree gets its final state, a target drops its images. Only then may a
	// source be dead.
	Confirm(ctx context.Context, id migration.ID, epoch migration.Epoch) (SessionState, error)
	// SetBandwidth limits what a source sends, in bytes a second on the wire; 0 is no limit. It takes effect at once.
	SetBandwidth(ctx context.Context, id migration.ID, bytesPerSecond int64) error

	// Calls for starting, changing and releasing workloads.

	// StartAgain starts an ended workload from the files on this host, and returns when it runs. If its supervisor has
	// started it meanwhile, that tree gets the epoch.
	StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	// StartOnFiles is Restore without the processes: it starts the workload afresh on the files of a restore point.
	// A start by a service manager that fails is no error: the files stay, and the status has the cause.
	StartOnFiles(ctx context.Context, name string, req FilesRequest) (workload.Status, error)
	// RestoreSet restores the members of a set, and lets none run until all can. It returns their states in the request's
	// order. After an error, Withdraw says what has become of each.
	RestoreSet(ctx context.Context, req SetRestore) ([]workload.Status, error)
	// DrillSet is Drill for the members of a set, whose copies reach each other. The reports are in the request's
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
	PointSpec(ctx context.Context, name string, key keyring.Secret) (workload.Spec, error)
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
	// FetchPoint copies an off-site point to this host, where Points then lists it. A repeated call copies only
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

// Worker is another name for Calls.
type Worker = Calls
