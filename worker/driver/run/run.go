// Package run is the driver of the trees that drover starts, in namespaces and a cgroup of their own.
package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/driver/container/oci"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/output"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

// Driver returns the driver of the workloads of `drover run`.
func Driver() driver.Driver {
	return driver.Driver{
		Name:      "run",
		Drives:    func(s workload.Spec) bool { return s.Kind == workload.Run },
		Lifecycle: lifecycle{},
		Inspector: inspector{},
		Guard:     driver.PlainGuard{},
		Source:    source{},
		Target:    target{},
		Storer:    driver.PlainStorer{},
	}
}

type (
	lifecycle struct{ driver.PlainLifecycle }
	inspector struct{ driver.PlainInspector }
	source    struct{ driver.PlainSource }
	target    struct{ driver.PlainTarget }
)

// Attach implements driver.Lifecycle. It starts the command.
func (d lifecycle) Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) (err error) {
	if err := h.AddressFree(ctx, r.Spec); err != nil {
		return err
	}
	image, fromImage := oci.Find(r.Spec.Rootfs)
	if fromImage {
		r.Place.Root = h.Store.Root(r.Spec.Name)
	} else if _, err := os.Stat(r.Spec.Rootfs); err != nil && r.Spec.Rootfs != "" {
		return errs.New(errs.NotFound, "there is no directory or OCI image %s on this host", r.Spec.Rootfs).
			WithNext("put it there, or choose another --rootfs or --host")
	} else if len(r.Spec.Command) == 0 {
		return errs.New(errs.Invalid, "it has no command, and %s is no OCI image on this host", r.Spec.Rootfs).
			WithNext("put the command after --")
	}
	if err := h.Claim(r); err != nil {
		return err
	}
	if err := errors.Join(h.DropRoot(r.Spec.Name), h.ClearOutput(r.Spec.Name)); err != nil {
		return err
	}
	u.Add(func(ctx context.Context) error { return d.Remove(ctx, h, *r, resources.DropOutput) })
	if r.Spec.Rootfs != "" { // also for a directory, which a later host cannot tell from an image
		r.Spec.Resolved = &workload.Resolved{}
	}
	if fromImage {
		if err := h.UnpackImage(ctx, r, image); err != nil {
			return err
		}
		root := volumes.Volume{Host: r.Place.Root}
		if err := root.Sync(); err != nil { // a start after a power cut does not unpack it again
			return err
		}
	}
	return start(ctx, h, r)
}

// Again implements driver.Lifecycle. The command is this host's, unless the workload has its own root.
func (d lifecycle) Again(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	if err := d.CheckAgain(ctx, h, r); err != nil {
		return err
	}
	resources.RenewVolumes(r)
	if err := cmp.Or(h.AddressFree(ctx, r.Spec), h.Claim(r)); err != nil {
		return err
	}
	u.Add(func(ctx context.Context) error { return d.Remove(ctx, h, *r, resources.KeepFiles) })
	return start(ctx, h, r)
}

// CheckAgain implements driver.Lifecycle.
func (lifecycle) CheckAgain(ctx context.Context, h *resources.Host, r *records.Record) error {
	if err := cmp.Or(resources.HasData(*r), knowImage(ctx, h, r)); err != nil {
		return err
	}
	if _, err := h.Plan(r.Spec, false, r.Place); err != nil {
		return err
	}
	launch, err := launchOf(ctx, h, r)
	if err != nil {
		return err
	}
	return findsProgram(launch.Spec, resources.Rootfs(r.Place.Rooted(r.Spec)))
}

// knowImage reads the defaults of r's image again, if an earlier release has started it and has not kept them.
func knowImage(ctx context.Context, h *resources.Host, r *records.Record) error {
	s := r.Spec
	if s.Resolved != nil || r.Place.Root == "" {
		return nil
	}
	if image, found := oci.Find(s.Rootfs); found {
		return h.ReadImage(ctx, r, image)
	}
	if files.Exists(s.Rootfs) || len(s.Command) > 0 && s.User != "" {
		return nil
	}
	return errs.New(errs.Refused, "an earlier release has started it from %s, which is not on this host, and has not kept an image's user and command", s.Rootfs).
		WithNext("put that here; or name them, and its environment: drover update %s --user UID:GID -- COMMAND", s.Name)
}

// start starts r's command in the place that it has claimed.
func start(ctx context.Context, h *resources.Host, r *records.Record) error {
	launch, err := launchOf(ctx, h, r)
	if err != nil {
		return err
	}
	if r.Spec.Resolved != nil { // a worker that dies now may yet find the tree running
		if err := h.Store.Put(*r); err != nil {
			return err
		}
	}
	k, err := makePlace(ctx, h, launch.Spec, &r.Place, false)
	if err != nil {
		return err
	}
	if err := settings.Asked(r.Spec.Limits).Set(cgroup.Group(r.Place.Cgroup)); err != nil {
		return err
	}
	var ns *os.File
	if path := h.Address(r.Spec).NetNS(); path != "" {
		if ns, err = os.Open(path); err != nil {
			return errs.New(errs.Failed, "open the network namespace: %w", err)
		}
		defer ns.Close()
	}
	for _, v := range r.Place.Mounted() {
		launch.Volumes = append(launch.Volumes, keeper.Mount{Host: v.At(), Inside: v.Inside, ReadOnly: v.ReadOnly})
	}
	if launch.Mounts, err = h.Sees(r.Spec); err != nil {
		return err
	}
	s, err := k.Start(ctx, launch, ns)
	if err != nil {
		return err
	}
	r.Runs(s.Pid, s.Birth, false)
	return h.Address(r.Spec).Publish(ctx)
}

// makePlace makes a place with the tree's root, output and cgroup.
func makePlace(ctx context.Context, h *resources.Host, s workload.Spec, p *records.Place, fenced bool) (keeper.Keeper, error) {
	return h.Make(ctx, s, p, fenced, func() error {
		if err := h.PrepareRoot(s, p); err != nil {
			return err
		}
		if err := output.Make(h.Store.Output(s.Name), s); err != nil {
			return err
		}
		return cgroup.Group(p.Cgroup).Make()
	})
}

// Files implements driver.Inspector.
func (inspector) Files(h *resources.Host, r records.Record) files.List {
	list := append(files.List{files.OutputDir(h.Store.Output(r.Spec.Name))}, files.Volumes(r.Place.Volumes)...)
	if r.Place.Root != "" {
		list = append(list, files.RootDir(r.Place.Root))
	}
	return list
}

// External implements driver.Source.
func (source) External(ctx context.Context, h *resources.Host, r records.Record) ([]string, error) {
	external := []string{"mnt[" + keeper.OutputInside + "]:" + driver.OutputKey}
	for i, v := range r.Place.Mounted() {
		external = append(external, "mnt["+v.Inside+"]:"+driver.VolumeKey(i))
	}
	mounted, err := mounts.HostMountsOf(r.Spec, r.Pid)
	if err != nil && !resources.GonePid(r.Pid) {
		return nil, errs.New(errs.KindOf(err), "look at what service %s has mounted: %w", r.Spec.Name, err)
	}
	external = append(external, mounts.ExternalHostMounts(mounted)...)
	var ns unix.Stat_t // a tree that is gone has none, and is not dumped either
	if r.Spec.HasOwnNetwork() && unix.Stat(fmt.Sprintf("/proc/%d/ns/net", r.Pid), &ns) == nil {
		external = append(external, fmt.Sprintf("net[%d]:%s", ns.Ino, driver.NetKey))
	}
	copies, err := h.RefreshPrograms(ctx, r)
	return append(external, copies...), err
}
