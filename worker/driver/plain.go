package driver

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/keeper"
	"drover/worker/output"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// These defaults suit a workload of one tree without a container manager. A driver uses each as it is, or embeds it and
// replaces the methods that differ.

// PlainLifecycle is the default Lifecycle. A driver adds Attach and Again.
type PlainLifecycle struct{}

// CheckAgain implements Lifecycle.
func (PlainLifecycle) CheckAgain(context.Context, *resources.Host, *records.Record) error { return nil }

// Locate implements Lifecycle.
func (PlainLifecycle) Locate(_ context.Context, _ *resources.Host, s workload.Spec) (engine.Tree, error) {
	return engine.Tree{}, errs.New(errs.Invalid, "service %s is not adopted, so there are no processes before it starts", s.Name)
}

// Remove implements Lifecycle.
func (PlainLifecycle) Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error {
	return h.TearDown(ctx, r.Spec, r.Place, fate, nil)
}

// PlainInspector is the default Inspector.
type PlainInspector struct{}

// Trees implements Inspector.
func (PlainInspector) Trees(r records.Record) []engine.Tree { return []engine.Tree{r.Tree()} }

// Files implements Inspector.
func (PlainInspector) Files(_ *resources.Host, r records.Record) files.List {
	return files.Volumes(r.Place.Volumes)
}

// Tmpfs implements Inspector.
func (PlainInspector) Tmpfs(r records.Record, _ engine.Options) ([]files.OpenedTmpfs, error) {
	return files.OwnTmpfs(r.Pid, r.Pids())
}

// Environment implements Inspector.
func (PlainInspector) Environment(records.Record) ([]string, error) { return nil, nil }

// Log implements Inspector.
func (PlainInspector) Log(r records.Record) (output.ForeignLog, error) {
	if r.Service.IsUnit() {
		return output.Journal(r.Service.Name), nil
	}
	next := "read the program's own log files on its host"
	if r.Alive() {
		next += fmt.Sprintf("; `ls -l /proc/%d/fd` there shows where it writes", r.Pid)
	}
	return nil, errs.New(errs.NotFound, "%s was adopted as a plain process, so neither drover nor a unit keeps its output", r.Spec.Name).WithNext("%s", next)
}

// NetNS implements Inspector.
func (PlainInspector) NetNS(h *resources.Host, r records.Record) string {
	return h.Address(r.Spec).NetNS()
}

// Examine implements Inspector.
func (PlainInspector) Examine(context.Context, workload.Status) (*manager.Report, error) {
	return nil, nil
}

// ProjectFiles implements Inspector.
func (PlainInspector) ProjectFiles(context.Context, records.Record) (manager.ProjectFiles, error) {
	return manager.ProjectFiles{}, nil
}

// HoldChecks implements Inspector.
func (PlainInspector) HoldChecks(context.Context, *slog.Logger, workload.Spec, string) (release func()) {
	return func() {}
}

// PlainGuard is the default Guard.
type PlainGuard struct{}

// BlockStarts implements Guard.
func (PlainGuard) BlockStarts(records.Record) error { return nil }

// Retire implements Guard.
func (PlainGuard) Retire(context.Context, records.Record) error { return nil }

// Relinquish implements Guard.
func (PlainGuard) Relinquish(records.Record) error { return nil }

// Guarded implements Guard.
func (PlainGuard) Guarded(records.Record) *manager.Container { return nil }

// Renew implements Guard.
func (PlainGuard) Renew(context.Context, *resources.Host, *records.Record) {}

// PlainSource is the default Source.
type PlainSource struct{}

// Refresh implements Source.
func (PlainSource) Refresh(context.Context, *records.Record) error { return nil }

// Send implements Source.
func (PlainSource) Send(context.Context, *resources.Host, records.Record, Stage, io.ReadWriter) (bool, error) {
	return false, nil
}

// External implements Source.
func (PlainSource) External(context.Context, *resources.Host, records.Record) ([]string, error) {
	return nil, nil
}

// DumpHooks implements Source.
func (PlainSource) DumpHooks(*resources.Host, records.Record) []hooks.Dump { return nil }

// Committed implements Source.
func (PlainSource) Committed(records.Record) error { return nil }

// TakeBack implements Source.
func (PlainSource) TakeBack(records.Record) error { return nil }

// PlainTarget is the default Target. A driver adds Expect.
type PlainTarget struct{}

// Check implements Target.
func (PlainTarget) Check(context.Context, workerapi.Inventory) ([]manager.Finding, error) {
	return nil, nil
}

// ExpectService implements Target.
func (PlainTarget) ExpectService(context.Context, *resources.Host, *records.Record, workerapi.Inventory) error {
	return nil
}

// Prepare implements Target.
func (PlainTarget) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error) {
	return h.Make(ctx, r.Spec, &r.Place, true, cgroup.Group(r.Place.Cgroup).Make)
}

// Launch implements Target for a service.
func (PlainTarget) Launch(ctx context.Context, h *resources.Host, r *records.Record) error {
	if !r.Cold.KeepsFence() {
		if err := h.Address(r.Spec).Publish(ctx); err != nil {
			return err
		}
	}
	return r.Service.StartDisarmed(ctx)
}

// Arrive implements Target.
func (PlainTarget) Arrive(h *resources.Host, r records.Record) Arrival { return PlainArrival{h, r} }

// PlainStorer is the default Storer.
type PlainStorer struct{}

// Setup implements Storer.
func (PlainStorer) Setup(context.Context, *resources.Host, records.Record) (Setup, error) {
	return Setup{}, nil
}

// SaveImage implements Storer.
func (PlainStorer) SaveImage(context.Context, records.Record, Setup, io.Writer) error { return nil }

// Install implements Storer.
func (PlainStorer) Install(context.Context, *resources.Host, *records.Record, *resources.Undo, Stored) error {
	return nil
}

// PlainArrival is the default Arrival, which PlainTarget returns.
type PlainArrival struct {
	Host   *resources.Host
	Record records.Record
}

// Options implements Arrival.
func (a PlainArrival) Options() engine.Options {
	o := WithSafe(a.Record.Options)
	o.External, o.Root = nil, ""
	return o
}

// RestoreHooks implements Arrival.
func (a PlainArrival) RestoreHooks() []hooks.Restore {
	return []hooks.Restore{checkVolumes(a.Record.Place.Volumes)}
}

// Recreate implements Arrival.
func (PlainArrival) Recreate(context.Context, *records.Record, *resources.Undo, Stored) error {
	return nil
}

// Receive implements Arrival.
func (PlainArrival) Receive(context.Context, Stage, io.ReadWriter, sync.Locker) error { return nil }

// Settle implements Arrival.
func (PlainArrival) Settle(context.Context) error { return nil }

// Sync implements Arrival.
func (PlainArrival) Sync(context.Context) error { return nil }

// StagedTmpfs returns CRIU's external mounts for as many tmpfs mounts as a tree may have. A restore starts before the
// target knows which of them the tree has.
func (a PlainArrival) StagedTmpfs() (external []string) {
	for n := range files.MaxTmpfs {
		external = append(external, "mnt["+files.TmpfsKey(n)+"]:"+files.TmpfsPath(a.Host.TmpfsDir(a.Record.Spec.Name), n))
	}
	return external
}
