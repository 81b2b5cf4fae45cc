package fakehost

import (
	"context"
	"errors"
	"os"

	"drover/engine"
	"drover/engine/image"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/keeper"
	"drover/worker/network/address"
	"drover/worker/output"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// newDriver returns the driver of one workload. Its tree has no namespaces, and no files but its output.
func newDriver(p *place) driver.Driver {
	return driver.Driver{
		Name: "fake", Lifecycle: lifecycle{place: p}, Inspector: inspector{place: p}, Guard: driver.PlainGuard{},
		Source: source{place: p}, Target: target{place: p}, Storer: driver.PlainStorer{},
	}
}

type lifecycle struct {
	driver.PlainLifecycle
	*place
}

// Attach has the step "start". The tree gets a few pages of memory.
func (d lifecycle) Attach(ctx context.Context, h *resources.Host, r *records.Record, _ *resources.Undo) error {
	if err := h.Claim(r); err != nil {
		return err
	}
	return d.launch(ctx, h, r)
}

func (d lifecycle) Again(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	return d.Attach(ctx, h, r, u)
}

// Remove has the step "remove".
func (d lifecycle) Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error {
	if err := d.step("remove"); err != nil {
		return err
	}
	return d.PlainLifecycle.Remove(ctx, h, r, fate)
}

// prepare makes the tree's output and cgroup.
func (p *place) prepare(ctx context.Context, h *resources.Host, r *records.Record, fenced bool) (keeper.Keeper, error) {
	return h.Make(ctx, r.Spec, &r.Place, fenced, func() error {
		return errors.Join(output.Make(h.Store.Output(p.name), r.Spec), cgroup.Group(r.Place.Cgroup).Make())
	})
}

func (p *place) launch(ctx context.Context, h *resources.Host, r *records.Record) error {
	if err := p.step("start"); err != nil {
		return err
	}
	if _, err := p.prepare(ctx, h, r, false); err != nil {
		return err
	}
	c, err := p.start(r.Place.Cgroup, Running)
	if err != nil {
		return err
	}
	c.Write(image.Space{Kind: image.Process, ID: 1}, 0x10000, 40)
	c.Write(image.Space{Kind: image.Process, ID: 7}, 0x20000, 5)
	c.Write(image.Space{Kind: image.Shmem, ID: 3}, 0, 3)
	r.Runs(c.Pid, c.birth, false)
	return nil
}

type inspector struct {
	driver.PlainInspector
	*place
}

// Files has the step "carry" in each pass of a source, and "receive" in each that a target applies.
func (d inspector) Files(h *resources.Host, r records.Record) files.List {
	step := "carry"
	if r.State == records.Reserved {
		step = "receive"
	}
	dir := files.OutputDir(h.Store.Output(d.name))
	dir.Opener = func() (*os.File, error) {
		if err := d.step(step); err != nil {
			return nil, err
		}
		return os.Open(dir.Host)
	}
	return files.List{dir}
}

// ErrMounted makes the tree seem to have a tmpfs, while the step "tmpfs" fails with it.
var ErrMounted = errors.New("mounted")

func (d inspector) Tmpfs(records.Record, engine.Options) ([]files.OpenedTmpfs, error) {
	if err := d.step("tmpfs"); !errors.Is(err, ErrMounted) {
		return nil, err
	}
	dir, err := os.Open(d.host.RunDir)
	return []files.OpenedTmpfs{{TmpfsMount: files.TmpfsMount{Inside: "/mounted"}, Dir: dir}}, err
}

type source struct {
	driver.PlainSource
	*place
}

// Refresh has the step "lend".
func (d source) Refresh(context.Context, *records.Record) error { return d.step("lend") }

// Committed has the step "committed".
func (d source) Committed(records.Record) error { return d.step("committed") }

type target struct {
	driver.PlainTarget
	*place
}

// Expect has the step "reserve".
func (d target) Expect(_ context.Context, h *resources.Host, r *records.Record, _ workerapi.Inventory) (err error) {
	if err := d.step("reserve"); err != nil {
		return err
	}
	r.Place, err = h.Plan(r.Spec, true, r.Place)
	return err
}

func (d target) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error) {
	return d.prepare(ctx, h, r, true)
}

func (d target) Launch(ctx context.Context, h *resources.Host, r *records.Record) error {
	return d.launch(ctx, h, r)
}

func (d target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return arrival{d.PlainTarget.Arrive(h, r), d.place}
}

type arrival struct {
	driver.Arrival
	*place
}

// Sync has the step "sync".
func (a arrival) Sync(context.Context) error { return a.step("sync") }

// fakeAddress gives a workload without an address a fence, with the steps "fence" and "unfence".
type fakeAddress struct {
	address.Address
	*place
}

func (a fakeAddress) Attach(_ context.Context, fenced bool) error {
	a.setFenced(fenced)
	return nil
}

func (a fakeAddress) Fence(context.Context) error {
	err := a.step("fence")
	if err == nil {
		a.setFenced(true)
	}
	return err
}

func (a fakeAddress) Withdraw(ctx context.Context) error { return a.Fence(ctx) }

func (a fakeAddress) Publish(context.Context) error {
	err := a.step("unfence")
	if err == nil {
		a.setFenced(false)
	}
	return err
}

func (p *place) setFenced(fenced bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fenced = fenced
}
