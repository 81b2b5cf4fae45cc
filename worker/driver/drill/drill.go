// Package drill is the driver for drills of adopted trees and containers. A drill tests a restore point by running an
// isolated copy of the workload. No service or container manager knows the copy, and it changes no file of its host:
// its writes go to overlays, which are mounted in its keeper's namespace and end with the keeper.
//
// A Machine (machine.go) is the same kind of copy with a systemd of its own, in which units start afresh.
package drill

import (
	"context"
	"os"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/driver"
	"drover/worker/hooks"
	"drover/worker/records"
	"drover/worker/resources"
)

// Driver returns the driver of the trees with the trait Apart. They are only ever restored and removed.
func Driver() driver.Driver {
	return driver.Driver{
		Name:      "drill",
		Drives:    func(s workload.Spec) bool { return s.Traits().Apart },
		Lifecycle: lifecycle{},
		Inspector: driver.PlainInspector{},
		Guard:     driver.PlainGuard{},
		Source:    driver.PlainSource{},
		Target:    target{},
		Storer:    driver.PlainStorer{},
	}
}

type (
	lifecycle struct{ driver.PlainLifecycle }
	target    struct{ driver.PlainTarget }
)

func onlyRestored(r *records.Record) error {
	return errs.New(errs.Invalid, "%s is a drill's copy, which can only be restored", r.Spec.Name)
}

// Attach implements driver.Lifecycle.
func (lifecycle) Attach(_ context.Context, _ *resources.Host, r *records.Record, _ *resources.Undo) error {
	return onlyRestored(r)
}

// Again implements driver.Lifecycle.
func (lifecycle) Again(_ context.Context, _ *resources.Host, r *records.Record, _ *resources.Undo) error {
	return onlyRestored(r)
}

// Expect implements driver.Target.
func (target) Expect(_ context.Context, _ *resources.Host, r *records.Record, _ workerapi.Inventory) error {
	return onlyRestored(r)
}

// Arrive implements driver.Target.
func (target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return &arrival{PlainArrival: driver.PlainArrival{Host: h, Record: r}}
}

// arrival is the restore of a copy. Recreate sets its other fields, for a container.
type arrival struct {
	driver.PlainArrival
	root     string
	external []string
	inherit  map[string]*os.File
}

func (a *arrival) Recreate(ctx context.Context, r *records.Record, _ *resources.Undo, from driver.Stored) error {
	keeper, err := a.Host.Keeper(r.Spec.Name).Pid(ctx)
	if err != nil {
		return err
	}
	if from.Container != nil {
		return errs.Wrap(a.makeContainer(ctx, keeper, *r, from), "make a container apart from this host's")
	}
	private, err := a.fillPrivate(ctx, *r, from)
	if err != nil {
		return err
	}
	return errs.Wrap(a.makeHost(keeper, *r, private, barrier.RestoreMemberOf(ctx)), "keep a drill's changes apart from this host's files")
}

func (a *arrival) Options() engine.Options {
	o := a.PlainArrival.Options()
	o.Root, o.External = a.root, a.external
	return o
}

func (a *arrival) RestoreHooks() []hooks.Restore {
	if a.root != "" { // a container, whose images have a pid namespace
		return []hooks.Restore{inheritStreams(a.inherit)}
	}
	r := a.Record
	return driver.PidHooks(a.Host, &r)
}
