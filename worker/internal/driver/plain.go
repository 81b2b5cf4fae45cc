package driver

import (
	"context"
	"io"
	"sync"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container"
	"drover/worker/internal/files"
	"drover/worker/internal/files/tmpfs"
	"drover/worker/internal/hooks/treestate"
	"drover/worker/internal/keeper"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// Plain has what most drivers do alike: one tree without a container manager, and its volumes. A driver embeds it,
// adds Drives, Attach, Again and Expect, and replaces what differs.
type Plain struct{}

// CheckAgain implements Owner.
func (Plain) CheckAgain(context.Context, *resources.Host, *records.Record) error { return nil }

// Locate implements Owner.
func (Plain) Locate(_ context.Context, _ *resources.Host, s workload.Spec) (engine.Tree, error) {
	return engine.Tree{}, errs.New(errs.Invalid, "workload %s is not adopted, so there is no tree before it starts", s.Name)
}

// Trees implements Owner.
func (Plain) Trees(r records.Record) []engine.Tree { return []engine.Tree{r.Tree()} }

// Files implements Owner.
func (Plain) Files(_ *resources.Host, r records.Record) files.List { return files.Volumes(r.Place) }

// Tmpfs implements Owner.
func (Plain) Tmpfs(r records.Record, _ engine.Options) ([]tmpfs.Opened, error) {
	return tmpfs.Own(r.Pid, r.Pids())
}

// Environment implements Owner.
func (Plain) Environment(records.Record) ([]string, error) { return nil, nil }

// NetNS implements Owner.
func (Plain) NetNS(h *resources.Host, r records.Record) string { return h.Address(r.Spec).NetNS() }

// Remove implements Owner.
func (Plain) Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error {
	return h.TearDown(ctx, r.Spec, r.Place, fate, nil)
}

// Examine implements Source.
func (Plain) Examine(context.Context, workload.Status) (*container.Report, error) {
	return nil, nil
}

// Refresh implements Source.
func (Plain) Refresh(context.Context, *records.Record) error { return nil }

// Bar implements Source.
func (Plain) Bar(records.Record) error { return nil }

// Send implements Source.
func (Plain) Send(context.Context, *resources.Host, records.Record, Stage, io.ReadWriter) (bool, error) {
	return false, nil
}

// External implements Source.
func (Plain) External(context.Context, *resources.Host, records.Record) ([]string, error) {
	return nil, nil
}

// Dumper implements Source.
func (Plain) Dumper(_ *resources.Host, _ records.Record, e engine.Engine) engine.Engine { return e }

// Setup implements Source.
func (Plain) Setup(context.Context, *resources.Host, records.Record) (Setup, error) {
	return Setup{}, nil
}

// SaveImage implements Source.
func (Plain) SaveImage(context.Context, records.Record, io.Writer) error { return nil }

// Install implements Target.
func (Plain) Install(context.Context, *resources.Host, *records.Record, *resources.Undo, Stored) error {
	return nil
}

// Judge implements Target.
func (Plain) Judge(context.Context, workerapi.Inventory) ([]container.Finding, error) {
	return nil, nil
}

// ExpectService implements Target.
func (Plain) ExpectService(context.Context, *resources.Host, *records.Record, workerapi.Inventory) error {
	return nil
}

// Prepare implements Target.
func (Plain) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (*keeper.Client, error) {
	return h.Make(ctx, r.Spec, &r.Place, true, cgroup.Group(r.Place.Cgroup).Make)
}

// Launch implements Target for a service.
func (Plain) Launch(ctx context.Context, h *resources.Host, r *records.Record) error {
	if err := h.Address(r.Spec).Publish(ctx); err != nil {
		return err
	}
	return r.Service.StartDisarmed(ctx)
}

// Arrive implements Target.
func (Plain) Arrive(h *resources.Host, r records.Record) Arrival { return PlainArrival{h, r} }

// PlainArrival is the Arrival of Plain.
type PlainArrival struct {
	Host   *resources.Host
	Record records.Record
}

// Options implements Arrival.
func (a PlainArrival) Options() engine.Options {
	o := treestate.WithSafe(a.Record.Options)
	o.External, o.Root = nil, ""
	return o
}

// Engine implements Arrival.
func (a PlainArrival) Engine(k engine.Engine) engine.Engine {
	return volumeChecker{k, a.Record.Place.Volumes}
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

// StagedTmpfs returns the external mounts for every tmpfs that may come, because it is not known yet which do.
func (a PlainArrival) StagedTmpfs() (external []string) {
	for n := range tmpfs.Most {
		external = append(external, "mnt["+files.TmpfsKey(n)+"]:"+tmpfs.Path(a.Host.TmpfsDir(a.Record.Spec.Name), n))
	}
	return external
}

// Retire implements Driver.
func (Plain) Retire(context.Context, records.Record) error { return nil }

// Cede implements Owner.
func (Plain) Cede(records.Record) error { return nil }

// Guarded implements Owner.
func (Plain) Guarded(records.Record) *container.Container { return nil }

// Renew implements Owner.
func (Plain) Renew(context.Context, *resources.Host, *records.Record) {}

// Committed implements Source.
func (Plain) Committed(records.Record) error { return nil }

// TakeBack implements Source.
func (Plain) TakeBack(records.Record) error { return nil }
