// Package pod is the driver of the containers of Kubernetes pods. Each container is a workload for the duration of one
// move, and the containers of a pod move together, as a set. The kubelet creates a replacement pod on the target, with
// an idle placeholder process in each container, and the restored trees replace those; see package placeholder.
//
// This file has what differs from package container. hooks.go carries what a pod has besides its containers, copies.go
// its claims and versions.go its ConfigMaps and Secrets. connections.go resets or relays its connections, and sessions.go
// ends those of kubectl exec.
package pod

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/driver/container"
	"drover/worker/driver/container/placeholder"
	"drover/worker/driver/pod/kube"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/hooks"
	"drover/worker/network"
	"drover/worker/records"
	"drover/worker/resources"
)

// Driver returns the driver of the containers of pods. It decorates the driver of package container.
func Driver() driver.Driver {
	d := container.Driver()
	d.Name = "pod"
	d.Drives = func(s workload.Spec) bool { return s.Pod != nil }
	d.Lifecycle = lifecycle{d.Lifecycle}
	d.Inspector = inspector{d.Inspector}
	d.Guard = guard{d.Guard}
	d.Source = source{d.Source}
	d.Target = target{d.Target}
	return d
}

type (
	lifecycle struct{ driver.Lifecycle }
	inspector struct{ driver.Inspector }
	guard     struct{ driver.Guard }
	source    struct{ driver.Source }
	target    struct{ driver.Target }
)

// byHome names r's service after Container.Home, a directory that outlasts the container and a reboot. It returns err.
func byHome(r *records.Record, err error) error {
	if c := r.Place.Container; c != nil {
		r.Service.Name = c.Home
	}
	return err
}

// Attach implements driver.Lifecycle.
func (d lifecycle) Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	return byHome(r, d.Lifecycle.Attach(ctx, h, r, u))
}

// Again implements driver.Lifecycle.
func (d lifecycle) Again(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	return byHome(r, d.Lifecycle.Again(ctx, h, r, u))
}

// Renew implements driver.Guard. There is nothing to do: a pod's starts are blocked by the container's name, not its
// id.
func (guard) Renew(context.Context, *resources.Host, *records.Record) {}

// Files implements driver.Inspector. The first container adds the pod's directories, which the target receives in place.
func (d inspector) Files(h *resources.Host, r records.Record) files.List {
	list := d.Inspector.Files(h, r)
	for i, dir := range podDirs(r) {
		list = append(list, files.Dir{Number: files.FirstOfPod + i, Inside: filepath.Base(dir), Host: dir})
	}
	return append(list, copiedDirs(r)...)
}

func podDirs(r records.Record) []string {
	if !r.Spec.Pod.First {
		return nil
	}
	return r.Place.Container.Pod.Dirs
}

// BlockStarts implements driver.Guard. In a move it also has the container's probes answered.
func (d guard) BlockStarts(r records.Record) error {
	if err := d.Guard.BlockStarts(r); err != nil || r.Role != migration.Source {
		return err
	}
	s := placeholder.ProbeResponder{Pid: r.Pid, Cgroup: r.Place.Cgroup, While: kube.BlockNote(*r.Place.Container), Probes: r.Spec.Pod.Probes}
	return errs.WrapAs(errs.Failed, s.Start(), "have the probes of service %s answered", r.Spec.Name)
}

// DumpHooks implements driver.Source.
func (d source) DumpHooks(h *resources.Host, r records.Record) []hooks.Dump {
	return append(d.Source.DumpHooks(h, r), dumpPod(r))
}

// Expect implements driver.Target. The container exists, and no rollback may let it start.
func (d target) Expect(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error {
	if err := d.Target.Expect(ctx, h, r, inv); err != nil {
		return err
	}
	r.Place.Cgroup, r.Place.HasPlaceholder, r.Service.New = filepath.Join(h.Mount, r.Place.Container.Cgroup), true, false
	return byHome(r, nil)
}

// Arrive implements driver.Target.
func (d target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return arrival{d.Target.Arrive(h, r), r, h.Log}
}

type arrival struct {
	driver.Arrival
	r   records.Record
	log *slog.Logger
}

// Options implements Arrival. The tree joins the namespaces of the pod's sandbox.
func (a arrival) Options() engine.Options {
	o, p := a.Arrival.Options(), a.r.Place.Container.Pod
	o.JoinIPC, o.JoinUTS = p.Namespace("ipc"), p.Namespace("uts")
	return o
}

// RestoreHooks implements driver.Arrival.
func (a arrival) RestoreHooks() []hooks.Restore {
	all := append(a.Arrival.RestoreHooks(), restorePod(a.r))
	if len(a.r.Spec.Pod.Copies) > 0 {
		all = append(all, syncCopies(a.r))
	}
	return all
}

// Sync implements Arrival.
func (a arrival) Sync(ctx context.Context) (err error) {
	if a.r.Spec.Relays() {
		err = network.ClearPodFilter(a.r.Place.Container.NetNS())
	}
	if err := dropOutdated(*a.r.Place.Container); err != nil { // no reason to kill the tree
		a.log.Error("a pod may miss changes of a ConfigMap or a Secret", "workload", a.r.Spec.Name, "error", err)
	}
	err = errors.Join(err, a.Arrival.Sync(ctx))
	for _, dir := range podDirs(a.r) {
		err = errors.Join(err, errs.Except(flush(dir), fs.ErrNotExist)) // the kubelet removes those of a pod that has finished
	}
	if a.r.Place.Container.NetNS() == "" { // the pod has ended, and an error would keep the move from ending too
		return nil
	}
	return err
}

// flush writes the file system of a directory to its disk or its server.
func flush(dir string) error {
	v := volumes.Volume{Host: dir, Shared: true}
	return v.Sync()
}
