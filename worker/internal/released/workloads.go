package released

import (
	"context"
	"io"
	"log/slog"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/crypto/atrest"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/network"
	"drover/worker/internal/network/routed"
	"drover/worker/internal/snapshot/points"
	"drover/worker/internal/tree/execs"
	"drover/worker/internal/workloads"
)

// WorkloadsConfig is the Config of worker/workloads, as released.
type WorkloadsConfig struct {
	StateDir string // records and output; survives a reboot
	RunDir   string // keepers and images; lost in a reboot
	CRIU     string // path of criu, "" looks in PATH
	Binary   string // drover's executable, for keepers; "" is the running one
	Debug    bool
	// OutputLimit is how many bytes of each of a workload's two streams are kept; 0 is all.
	OutputLimit int64

	// Look finds the options CRIU needs for a tree, and the pids (in its own namespace) that are stopped by a signal.
	// nil takes the options that are safe for any tree.
	Look func(ctx context.Context, spec workload.Spec, t engine.Tree) (engine.Options, []int, error)
	// Frozen checks a tree while it is dumped. held says that it will exist while its copy is restored. It may be nil.
	Frozen func(spec workload.Spec, t engine.Tree, held bool) error
	// Wants returns the programs or root that this host lacks for an incoming tree. It may be nil.
	Wants func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error)
	// Find discovers the directories to include in w's checkpoints and restore points. Vacant fails if a restore must
	// not replace dir with such a directory. Both may be nil.
	Find   func(ctx context.Context, w workload.Status, here []workload.Status) ([]string, error)
	Vacant func(ctx context.Context, dir string) error
	// Configuration outlines the files that configure a tree, for its checkpoints and restore points. Reconfigured says how
	// this host's differ after a restore. Both may be nil.
	Configuration func(ctx context.Context, spec workload.Spec, t engine.Tree, unit string) (*workerapi.Configuration, error)
	Reconfigured  func(ctx context.Context, spec workload.Spec, unit string, was *workerapi.Configuration) ([]string, error)
	// Fit checks that this host can dump and restore trees. It is called before anything is changed, and may be nil.
	Fit func() error
	// Listening returns the listeners in the network of a process, or in the host's for 0. Cold moves need it.
	Listening func(pid int) []workerapi.Listener
	// Features returns those of this host's CRIU. It may be nil.
	Features func(context.Context) engine.Features
	// Prober finds out whether another machine has a workload's address. Open makes one if it is nil.
	Prober *network.Prober
	// Router is this host's part of the cluster networks. It may be nil.
	Router *routed.Router
	// Leased reports whether this host enforces a lease of the workload. It may be nil.
	Leased func(name string) bool
	// OnExit is called, from a goroutine of its own, when a workload has ended that was not being moved.
	OnExit func(workload.Status)
	Log    *slog.Logger
}

// Tracking makes a tracker of a tree's memory, which may keep images in dir.
type Tracking func(ctx context.Context, name string, source SourceTree, dir string) (track.Tracker, error)

// WorkloadsHost is the Host of worker/workloads, with the methods that it had when it was released.
type WorkloadsHost struct {
	hostView // the methods for migrations
	host     *workloads.Host
}

// hostView lets WorkloadsHost embed a HostView without gaining an exported field.
type hostView = HostView

// OpenWorkloadsHost calls [workloads.Open].
func OpenWorkloadsHost(ctx context.Context, cfg WorkloadsConfig) (*WorkloadsHost, error) {
	live, err := workloads.Open(ctx, cfg.live())
	if err != nil {
		return nil, err
	}
	return &WorkloadsHost{HostOf(live), live}, nil
}

func (c WorkloadsConfig) live() workloads.Config {
	return workloads.Config{
		StateDir: c.StateDir, RunDir: c.RunDir, CRIU: c.CRIU, Binary: c.Binary, Debug: c.Debug,
		OutputLimit: c.OutputLimit, Inspect: c.Look, Frozen: c.Frozen, Wants: c.Wants, Find: c.Find, Vacant: c.Vacant,
		Configuration: c.Configuration, Reconfigured: c.Reconfigured, Fit: c.Fit, Listening: c.Listening,
		Features: c.Features, Prober: c.Prober, Router: c.Router, Leased: c.Leased, OnExit: c.OnExit, Log: c.Log,
	}
}

// LiveWorkloadsHost returns the live host that h wraps.
func LiveWorkloadsHost(h *WorkloadsHost) *workloads.Host { return h.host }

// BetweenPoints calls [workloads.Host.BetweenPoints].
func (h *WorkloadsHost) BetweenPoints(ctx context.Context, name string) (done func(), err error) {
	return h.host.BetweenPoints(ctx, name)
}

// Brief calls [workloads.Host.Brief].
func (h *WorkloadsHost) Brief(name string) workload.Status { return h.host.Brief(name) }

// Cede calls [workloads.Host.Relinquish].
func (h *WorkloadsHost) Cede(ctx context.Context, name string) error {
	return h.host.Relinquish(ctx, name)
}

// Checkpoint calls [workloads.Host.Checkpoint].
func (h *WorkloadsHost) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	return h.host.Checkpoint(ctx, name, dir, final)
}

// Close calls [workloads.Host.Close].
func (h *WorkloadsHost) Close() { h.host.Close() }

// Continue calls [workloads.Host.Continue].
func (h *WorkloadsHost) Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return h.host.Continue(ctx, name, epoch)
}

// Data calls [workloads.Host.Data].
func (h *WorkloadsHost) Data(ctx context.Context, dirs []string) (all []workerapi.DataSeen, err error) {
	return h.host.Data(ctx, dirs)
}

// Drill calls [workloads.Host.Drill].
func (h *WorkloadsHost) Drill(ctx context.Context, name string, req workerapi.DrillRequest) (report workerapi.DrillReport, err error) {
	return h.host.Drill(ctx, name, req)
}

// Exec calls [workloads.Host.Exec].
func (h *WorkloadsHost) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	return h.host.Exec(ctx, name, req)
}

// Execs calls [workloads.Host.Execs].
func (h *WorkloadsHost) Execs() *execs.Set { return h.host.Execs() }

// Filled calls [workloads.Host.Filled].
func (h *WorkloadsHost) Filled(name string) { h.host.Filled(name) }

// Get calls [workloads.Host.Get].
func (h *WorkloadsHost) Get(ctx context.Context, name string) (workload.Status, error) {
	return h.host.Get(ctx, name)
}

// Has calls [workloads.Host.Has].
func (h *WorkloadsHost) Has(name string) bool { return h.host.Has(name) }

// HoldOutput calls [workloads.Host.HoldOutput].
func (h *WorkloadsHost) HoldOutput(ctx context.Context, name string, hold bool) error {
	return h.host.HoldOutput(ctx, name, hold)
}

// HoldsOutput calls [workloads.Host.HoldsOutput].
func (h *WorkloadsHost) HoldsOutput(name string) bool { return h.host.HoldsOutput(name) }

// Locate calls [workloads.Host.Locate].
func (h *WorkloadsHost) Locate(ctx context.Context, spec workload.Spec) (workload.Status, error) {
	return h.host.Locate(ctx, spec)
}

// Logs calls [workloads.Host.Logs].
func (h *WorkloadsHost) Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	return h.host.Logs(ctx, name, opts, w)
}

// MayMoveCold calls [workloads.Host.MayMoveCold].
func (h *WorkloadsHost) MayMoveCold(ctx context.Context, w workload.Status) error {
	return h.host.MayMoveCold(ctx, w)
}

// Mute calls [workloads.Host.Mute].
func (h *WorkloadsHost) Mute(link string, names []string) (io.Closer, error) {
	return h.host.Mute(link, names)
}

// Outlived calls [workloads.Host.Superseded].
func (h *WorkloadsHost) Outlived(ctx context.Context, name string, epoch migration.Epoch) error {
	return h.host.Superseded(ctx, name, epoch)
}

// Pin calls [workloads.Host.Pin].
func (h *WorkloadsHost) Pin(ctx context.Context, name string) error { return h.host.Pin(ctx, name) }

// PointsOf calls [workloads.Host.PointsOf].
func (h *WorkloadsHost) PointsOf(ctx context.Context, name string, tracking Tracking) (points.Taker, error) {
	return h.host.PointsOf(ctx, name, LiveTracker(tracking))
}

// Probe calls [workloads.Host.Probe].
func (h *WorkloadsHost) Probe(ctx context.Context, name string, req workerapi.ProbeRequest) (report workerapi.ProbeReport, err error) {
	return h.host.Probe(ctx, name, req)
}

// Rearm calls [workloads.Host.Rearm].
func (h *WorkloadsHost) Rearm(ctx context.Context, req workerapi.RearmRequest) (out workerapi.Disarmed, err error) {
	return h.host.Rearm(ctx, req)
}

// Release calls [workloads.Host.Release].
func (h *WorkloadsHost) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	return h.host.Release(ctx, name, epoch)
}

// Remove calls [workloads.Host.Remove].
func (h *WorkloadsHost) Remove(ctx context.Context, name string, force bool) error {
	return h.host.Remove(ctx, name, force)
}

// RemoveCopy calls [workloads.Host.RemoveCopy].
func (h *WorkloadsHost) RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	return h.host.RemoveCopy(ctx, name, epoch, keepFiles)
}

// Restart calls [workloads.Host.Restart].
func (h *WorkloadsHost) Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error) {
	return h.host.Restart(ctx, name, grace)
}

// Restore calls [workloads.Host.Restore].
func (h *WorkloadsHost) Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret) (workload.Status, error) {
	return h.host.Restore(ctx, name, dir, final, epoch, key)
}

// Resume calls [workloads.Host.Resume].
func (h *WorkloadsHost) Resume(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret) (workload.Status, error) {
	return h.host.Resume(ctx, name, dir, final, epoch, key)
}

// SetAside calls [workloads.Host.SetAside].
func (h *WorkloadsHost) SetAside() ([]workerapi.SetAside, error) { return h.host.SetAside() }

// Stale calls [workloads.Host.Stale].
func (h *WorkloadsHost) Stale(ctx context.Context) (map[string][]string, error) {
	return h.host.Stale(ctx)
}

// Start calls [workloads.Host.Start].
func (h *WorkloadsHost) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	return h.host.Start(ctx, spec, epoch)
}

// StartAgain calls [workloads.Host.StartAgain].
func (h *WorkloadsHost) StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return h.host.StartAgain(ctx, name, epoch)
}

// StartOnFiles calls [workloads.Host.StartOnFiles].
func (h *WorkloadsHost) StartOnFiles(ctx context.Context, name string, req workerapi.FilesRequest) (workload.Status, error) {
	return h.host.StartOnFiles(ctx, name, req)
}

// Stop calls [workloads.Host.Stop].
func (h *WorkloadsHost) Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error) {
	return h.host.Stop(ctx, name, signal, grace)
}

// TimedFence calls [workloads.Host.TimedFence].
func (h *WorkloadsHost) TimedFence(st workload.Status) (f network.TimedFence, err error) {
	return h.host.TimedFence(st)
}

// Unmanaged calls [workloads.Host.Unmanaged].
func (h *WorkloadsHost) Unmanaged(ctx context.Context) (_ []workerapi.Service, err error) {
	return h.host.Unmanaged(ctx)
}

// Unprotected calls [workloads.Host.Unprotected].
func (h *WorkloadsHost) Unprotected(ctx context.Context, name string) error {
	return h.host.Unprotected(ctx, name)
}

// Update calls [workloads.Host.Update].
func (h *WorkloadsHost) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	return h.host.Update(ctx, spec, epoch, grace)
}

// Withdraw calls [workloads.Host.Withdraw].
func (h *WorkloadsHost) Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return h.host.Withdraw(ctx, name, epoch)
}

// Workloads calls [workloads.Host.Workloads].
func (h *WorkloadsHost) Workloads(ctx context.Context) ([]workload.Status, error) {
	return h.host.Workloads(ctx)
}
