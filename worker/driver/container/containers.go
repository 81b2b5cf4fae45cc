// Package container is the driver of docker's and podman's containers. This file adopts and removes a container. In a
// move, send.go sends its image and the manager's records of it, and target.go has the target's manager create it from
// those. restore.go does the same for checkpoints and restore points. hooks.go has the steps around CRIU.
package container

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/process"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// Driver returns the driver of docker's and podman's containers.
func Driver() driver.Driver {
	return driver.Driver{
		Name:      "containers",
		Drives:    func(s workload.Spec) bool { return s.IsContainer() },
		Lifecycle: lifecycle{},
		Inspector: inspector{},
		Guard:     guard{},
		Source:    source{},
		Target:    target{},
		Storer:    storer{},
	}
}

type (
	lifecycle struct{ driver.PlainLifecycle }
	inspector struct{ driver.PlainInspector }
	guard     struct{ driver.PlainGuard }
	source    struct{ driver.PlainSource }
	target    struct{ driver.PlainTarget }
	storer    struct{ driver.PlainStorer }
)

func managerOf(s workload.Spec) manager.Manager {
	name, _ := s.Container()
	return supervisor.ManagerOf(name)
}

func containerService(s workload.Spec, c *workerapi.Container) supervisor.Service {
	manager, _ := s.Container()
	return supervisor.Service{Manager: manager, Name: c.ID, Unit: c.Unit.Name}
}

// shimDir returns the directory of a workload's CRIU shim: the program that podman's runtime runs in place of CRIU.
func shimDir(h *resources.Host, name string) manager.ShimDir {
	return manager.ShimDir(filepath.Join(h.RunDir, "stand-in-"+name))
}

// makeShim creates shimDir if r is a container of podman's. The other managers need no shim.
func makeShim(h *resources.Host, r records.Record) error {
	if manager, _ := r.Spec.Container(); manager != workload.Podman {
		return nil
	}
	return shimDir(h, r.Spec.Name).Make(h.CRIU)
}

// Attach implements driver.Lifecycle. It refuses a container that could not even move cold.
func (lifecycle) Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	_, name := r.Spec.Container()
	c, report, err := find(ctx, h, r.Spec, name)
	if err := cmp.Or(err, manager.ColdRefusal(report.Remarks)); err != nil {
		return err
	}
	if r.Place.Volumes, err = resources.OwnVolumes(r.Spec, r.Place); err != nil {
		return err
	}
	return watch(ctx, h, r, u, c, report)
}

// Again implements driver.Lifecycle. A unit makes a new container at each start, and a user may make one of the same name.
func (lifecycle) Again(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	was, name := *h.Store.Get(r.Spec.Name).Place.Container, r.Service.Name
	if was.Unit.Name != "" {
		name = cmp.Or(supervisor.ContainerIn(filepath.Join(h.Mount, was.Unit.Cgroup)), name)
	}
	c, report, err := find(ctx, h, r.Spec, name)
	if _, named := r.Spec.Container(); errs.KindOf(err) == errs.NotFound && c.ID == "" {
		named = cmp.Or(was.Name, named)
		if c, report, err = find(ctx, h, r.Spec, named); err == nil && report.Needs.Name != named { // "db" is also the beginning of ids
			err = errs.New(errs.NotFound, "this host has no container %s", named)
		}
	}
	if err != nil {
		return err
	}
	c.Keep(was)
	resources.RenewVolumes(r)
	if r.Service.Pinned && r.Service.Name != c.ID && (r.Service.Unit == "" || c.Compose.Project != "") { // the old one's points may be recovered
		if err := manager.PinStarts(c); err != nil {
			return err
		}
		defer func() { r.Service.Pinned = true }()
	}
	if before := r.Service; before.Pinned && (before.Unit != "" || before.Name == c.ID) {
		defer func() { r.Service.Pinned = true }()
	} else if before.Pinned {
		if err := before.Unpin(ctx); err != nil {
			return err
		}
	}
	return watch(ctx, h, r, u, c, report)
}

// Locate implements driver.Lifecycle.
func (lifecycle) Locate(ctx context.Context, h *resources.Host, s workload.Spec) (engine.Tree, error) {
	_, name := s.Container()
	c, report, err := find(ctx, h, s, name)
	return engine.Tree{Pid: c.Pid, Cgroup: filepath.Join(h.Mount, report.Needs.Cgroup)}, err
}

// find returns a running container that is no workload yet.
func find(ctx context.Context, h *resources.Host, s workload.Spec, name string) (c manager.Container, report manager.Report, err error) {
	if c, err = managerOf(s).Runner.Inspect(ctx, name); err != nil {
		return c, report, err
	}
	if c.Pid == 0 {
		manager, _ := s.Container()
		return c, report, errs.New(errs.NotFound, "container %s does not run", name).WithNext("start it with `%s start %s`", manager, name)
	}
	if report, err = supervisor.ExamineContainer(ctx, c.ID, s); err != nil {
		return c, report, err
	}
	ps, err := resources.ReadProcesses()
	if err != nil {
		return c, report, err
	}
	return c, report, process.MayAdopt(h, c.Pid, ps)
}

// watch records a running container as r's tree, and puts it under a keeper.
func watch(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo, c manager.Container, report manager.Report) error {
	c.Unit = report.Needs.Unit
	r.Service = records.Service{Service: containerService(r.Spec, &report.Needs)}
	r.Place.Cgroup, r.Place.Foreign, r.Place.Container = filepath.Join(h.Mount, report.Needs.Cgroup), true, &c
	return process.Watch(ctx, h, r, u, c.Pid)
}

// Examine implements driver.Inspector.
func (inspector) Examine(ctx context.Context, w workload.Status) (*manager.Report, error) {
	report, err := supervisor.ExamineContainer(ctx, manager.IDIn(w.Cgroup), w.Spec)
	return &report, err
}

// Refresh implements driver.Source. It fails if the manager has another process for that container.
func (source) Refresh(ctx context.Context, r *records.Record) error {
	was := r.Place.Container
	if was == nil {
		return nil
	}
	c, err := managerOf(r.Spec).Runner.Inspect(ctx, was.ID)
	if err != nil {
		return err
	}
	if c.Pid != r.Pid {
		return errs.New(errs.Conflict, "%s does not know process %d as container %.12s", r.Service.Manager, r.Pid, c.ID)
	}
	if c.Keep(*was); r.Added == 0 && (len(c.Definitions) > 0 || len(r.Spec.NamedVolumes()) > 0) { // a volume that it does not mount can be removed while it runs
		resources.RenewVolumes(r)
	}
	r.Place.Container = &c
	return nil
}

// BlockStarts implements driver.Guard.
func (guard) BlockStarts(r records.Record) error {
	return errs.WrapAs(errs.Failed, managerOf(r.Spec).Runner.BlockStarts(*r.Place.Container), "keep container %.12s from being started", r.Place.Container.ID)
}

// Files implements driver.Inspector. It adds the writable layer and the log.
func (inspector) Files(_ *resources.Host, r records.Record) files.List {
	c, list := r.Place.Container, files.Volumes(r.Place.Volumes)
	if r.State == records.Reserved {
		return append(list, staged(*c)...)
	}
	if list = append(list, layerDir(c.Layer)); c.Log == "" {
		return list
	}
	dir, name := filepath.Dir(c.Log), filepath.Base(c.Log)
	others := func(path string) bool { return path != name && !strings.HasPrefix(path, name+".") } // than the log and its older files
	return append(list, files.Dir{Number: files.Log, Inside: dir, Host: dir, Skip: others})
}

func layerDir(host string) files.Dir {
	return files.Dir{Number: files.Layer, Inside: "/", Host: host, About: mirror.Layer}
}

// NetNS implements driver.Inspector.
func (inspector) NetNS(_ *resources.Host, r records.Record) string { return r.Place.Container.NetNS() }

// Tmpfs implements driver.Inspector. It includes /dev/shm, but not mounts that only mask a directory.
func (inspector) Tmpfs(r records.Record, dump engine.Options) ([]files.OpenedTmpfs, error) {
	all, err := files.OwnTmpfs(r.Pid, r.Pids(), r.Place.Container.Shm)
	if err == nil && len(all) == 0 { // a health check joins the cgroup before it enters the mount namespace
		all, err = files.OwnTmpfs(r.Pid, proc.Below(r.Pid), r.Place.Container.Shm)
	}
	return slices.DeleteFunc(all, func(o files.OpenedTmpfs) bool {
		hides := slices.ContainsFunc(dump.External, func(e string) bool { return strings.HasPrefix(e, "mnt["+o.Inside+"]:") })
		if hides {
			o.Dir.Close()
		}
		return hides
	}), err
}

// External implements driver.Source.
func (source) External(_ context.Context, _ *resources.Host, r records.Record) ([]string, error) {
	all, err := r.Place.Container.External()
	if resources.GonePid(r.Pid) {
		return all, nil
	}
	return all, err
}

// Remove implements driver.Lifecycle.
func (d lifecycle) Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error {
	if r.Place.Container == nil { // its adoption has not got that far
		return d.PlainLifecycle.Remove(ctx, h, r, fate)
	}
	return h.TearDown(ctx, r.Spec, r.Place, fate, func(ctx context.Context) error { return tearDownContainer(ctx, h, r.Spec, r.Place, fate) })
}

// Retire implements driver.Guard for the container's Quadlet and compose files.
func (guard) Retire(ctx context.Context, r records.Record) error {
	err := r.Service.RetireUnit(ctx)
	if c := r.Place.Container; c != nil {
		err = errors.Join(err, supervisor.ManagerOf(c.Manager).Mover.Depart(ctx, *c))
	}
	return err
}

// Guarded implements driver.Guard. It leaves out the containers of pods, whose starts are blocked only during a move,
// in a directory of the kubelet's.
func (guard) Guarded(r records.Record) *manager.Container {
	if c := r.Place.Container; c != nil && c.Pod == nil && !r.Service.IsUnit() && c.ID == r.Service.Name {
		return c
	}
	return nil
}

// Relinquish implements driver.Guard for the container's compose files. A unit has its drop-in.
func (guard) Relinquish(r records.Record) error {
	if r.Place.Container == nil {
		return nil
	}
	return errors.Join(manager.RetireDefinitions(*r.Place.Container), manager.BlockEnded(*r.Place.Container))
}

// Renew implements driver.Guard. Like Again, it accepts a new container of the same name. If the manager does not
// answer, r stays as it is, and the caller's next request to the manager fails.
func (guard) Renew(ctx context.Context, h *resources.Host, r *records.Record) {
	was := r.Place.Container
	if was == nil || r.Service.Unit != "" {
		return
	}
	_, name := r.Spec.Container()
	name = cmp.Or(was.Name, name)
	c, err := managerOf(r.Spec).Runner.Inspect(ctx, name)
	if err != nil || c.ID == was.ID || c.Name != name && strings.HasPrefix(c.ID, name) {
		return
	}
	adopted := func(other records.Record) bool { return other.Service.Name == c.ID }
	if slices.ContainsFunc(h.Store.Others(r.Spec.Name), adopted) {
		return
	}
	c.Keep(*was)
	r.AwayNotes = r.AllAwayNotes() // the new one may be of no project
	r.Place.Container, r.Service.Name, r.Service.Disarmed = &c, c.ID, false
}

// tearDownContainer removes what drover created for a dead container. If the workload has moved away, it removes the
// container too.
func tearDownContainer(ctx context.Context, h *resources.Host, s workload.Spec, p records.Place, fate resources.Fate) error {
	if err := os.RemoveAll(cgroupLink(h, s.Name)); err != nil {
		return err
	}
	if fate == resources.MoveAway || p.Container.IsPlanned() {
		if err := managerOf(s).Mover.Remove(ctx, *p.Container, shimDir(h, s.Name)); err != nil {
			return err
		}
		if p.Cgroup != "" { // a runtime whose restore has failed leaves it
			if err := cgroup.Group(p.Cgroup).Remove(ctx); err != nil {
				return err
			}
		}
		if unit := p.Container.Unit.Cgroup; unit != "" { // systemd removes only one that it has taken over
			soon, cancel := context.WithTimeout(ctx, resources.EndTime/4)
			defer cancel()
			_ = cgroup.Group(h.Mount + unit).Remove(soon) // what stays in it is not the container's
		}
	}
	if fate != resources.KeepFiles {
		if err := os.RemoveAll(h.UnitNote(s.Name)); err != nil {
			return err
		}
	}
	return errors.Join(p.Container.RemoveStaging(), os.RemoveAll(string(shimDir(h, s.Name))))
}
