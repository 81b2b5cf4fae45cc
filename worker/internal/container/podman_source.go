package container

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/cgroup"
)

type podmanVolume struct {
	Driver, Mountpoint string
	Labels, Options    map[string]string
}

// examination is one look at a container on its source.
type examination struct {
	podman
	look
	is podmanContainer

	resolves bool // this host has podman's name server
}

// Examine implements Manager.
func (p podman) Examine(ctx context.Context, id string, spec workload.Spec) (_ Report, err error) {
	e := &examination{look: look{spec: spec}}
	if e.is, err = inspect[podmanContainer](ctx, "container", id); err != nil {
		return Report{}, err
	}
	if e.c = e.is.container(); e.c.Pid == 0 {
		return Report{}, errs.New(errs.Conflict, "container %s does not run", e.is.Name).WithNext("see `podman ps --all`")
	}
	if e.cfg, err = e.c.config(); err != nil {
		return Report{}, err
	}
	e.report.Monitor = e.is.State.ConmonPid
	e.report.Needs = workerapi.Container{ID: id, Name: e.is.Name, Image: e.c.Image, Runtime: e.c.Runtime, AppArmor: e.is.AppArmorProfile}
	e.remarks = e.is.remarks()
	for _, look := range []func(context.Context) error{e.process, e.setup, e.neighbours, e.volumes, e.secrets, e.networks} {
		if err := look(ctx); err != nil {
			return Report{}, errs.New(errs.KindOf(err), "look at container %s: %w", e.is.Name, err)
		}
	}
	e.binds()
	e.report.Remarks = e.remarks
	return e.report, nil
}

// FixUnit is the next step for a container whose unit cannot move with it.
const FixUnit = "start it by Quadlet, or with `podman run --detach --restart always`"

// remarks judges the options that the container was made with.
func (i podmanContainer) remarks() (found remarks) {
	action, log := i.Config.HealthcheckOnFailureAction, i.HostConfig.LogConfig
	for _, rule := range []struct {
		applies   bool
		what, fix string
	}{
		{i.Pod != "", "is part of a pod, whose containers could only move together", "start it outside the pod"},
		{i.Config.SdNotifyMode == "container" && i.Config.SdNotifySocket != "", "has a socket to this host's systemd",
			"start it with --sdnotify=conmon; in Quadlet, with Notify=healthy or without Notify="},
		{len(i.Dependencies) > 0, "depends on another container", "start it without --requires, and with namespaces of its own"},
		{i.State.Paused, "is paused", "podman unpause " + i.Name},
		{i.runsUnnoted(), "runs, but podman has not finished starting or stopping it",
			"if that stays: podman stop " + i.Name + ", then podman start " + i.Name},
		{i.Image == "", "has no image", "start it from an image, or use `drover run NAME --rootfs PATH`"},
		{!runtime.MatchString(i.OCIRuntime), "is run by " + i.OCIRuntime, "start it with crun or runc"},
		{i.Config.Tty, "has a terminal", "start it without --tty"},
		{i.HostConfig.Privileged, "is privileged", "start it without --privileged"},
		{i.Config.SystemdMode, "runs systemd, whose cgroups do not move", "start its program directly"},
		{i.Config.Timeout > 0, "has a time limit, which would begin anew", "start it without --timeout"},
		{i.ProcessLabel != "", "has an SELinux label", "start it with --security-opt label=disable"},
		{strings.HasPrefix(log.Type, "passthrough"), "writes to the streams of who started it", "start it with another --log-driver"},
		{action != "" && action != "none", "would fail its health check while it is held, and podman would " + action + " it",
			"start it without --health-on-failure"},
		{i.Config.StartupHealthCheck != nil, "has a startup health check, which would begin anew", "use --health-start-period instead"},
		{!slices.Contains([]string{"bridge", "host", "none"}, i.HostConfig.NetworkMode), "has the network " + i.HostConfig.NetworkMode, fixNetwork},
	} {
		if rule.applies {
			found.refuse(rule.fix, "container %s %s", i.Name, rule.what)
		}
	}
	if i.container().Log == "" && log.Type != "none" {
		found.note("", "its output so far stays in this host's %s", cmp.Or(log.Path, "journal"))
	}
	return found
}

// process looks at the container's first process and its monitor.
func (e *examination) process(context.Context) error {
	first, err := proc.Stat(e.c.Pid)
	if err != nil {
		return err
	}
	if first.Parent != e.report.Monitor {
		e.refuse("podman restart "+e.is.Name, "the conmon of container %s has died", e.is.Name)
	}
	if e.report.Needs.Cgroup, err = cgroup.Of(strconv.Itoa(e.c.Pid)); err != nil {
		return err
	}
	if IDIn(e.report.Needs.Cgroup) != e.c.ID {
		e.refuse("start it without --cgroups, on a host with cgroup v2 alone", "container %s has no cgroup v2 of its own", e.is.Name)
	}
	e.unit()
	found, err := e.c.examineBundle(e.cfg, &e.report)
	e.remarks = append(e.remarks, found...)
	return err
}

// unit finds the unit of systemd that the container belongs to, by the cgroup of its monitor.
func (e *examination) unit() {
	around, _ := cgroup.Of(strconv.Itoa(e.report.Monitor)) // one that has died has none
	e.report.Needs.Unit = unitOf(around)
	switch labels := e.is.Config.Labels; {
	case e.report.Needs.Unit.Name != "":
	case labels["PODMAN_SYSTEMD_UNIT"] != "" && labels["io.podman.compose.project"] == "":
		e.refuse(FixUnit, "container %s runs outside systemd's %s, which would start a second one here", e.is.Name, labels["PODMAN_SYSTEMD_UNIT"])
	case filepath.Base(around) == "runtime" || strings.Contains(around, ".service/"):
		e.refuse(FixUnit+", without --cgroups", "the conmon of container %s is in the cgroup of who started it, %s", e.is.Name, around)
	}
}

// setup looks at podman itself, and weighs the image and the writable layer.
func (e *examination) setup(ctx context.Context) error {
	info, err := e.info(ctx)
	if err != nil {
		return err
	}
	needs := &e.report.Needs
	info.Host.CgroupManager, e.resolves = e.is.HostConfig.CgroupManager, info.resolves()
	needs.Setup, e.remarks = info.setup(), append(e.remarks, info.unfit(ctx, e.c.Runtime)...)
	if e.c.Image == "" || e.c.Layer == "" { // it was refused for that
		return nil
	}
	image, err := inspect[podmanImage](ctx, "image", e.c.Image)
	if err != nil {
		return err
	}
	return e.weigh(ctx, image.Size)
}

// neighbours refuses a container that another one depends on: podman would not remove it.
func (e *examination) neighbours(ctx context.Context) error {
	others, err := e.list(ctx, []string{e.c.ID})
	if err != nil || len(others) == 0 {
		return err
	}
	var all []podmanContainer
	if err := e.ask(ctx, &all, append([]string{"container", "inspect"}, others...)...); isMissing(err) {
		return e.neighbours(ctx) // one was removed just now
	} else if err != nil {
		return err
	}
	for _, other := range all {
		if slices.Contains(other.Dependencies, e.c.ID) {
			e.refuse("podman rm "+other.Name, "container %s depends on %s", other.Name, e.is.Name)
		}
		for _, m := range other.Mounts {
			if m.Type == "volume" && slices.Contains(e.is.Mounts, m) {
				e.refuse("podman rm "+other.Name, "container %s also has the volume %s", other.Name, m.Name)
			}
		}
	}
	return nil
}

// volumes lists the named volumes.
func (e *examination) volumes(ctx context.Context) error {
	for _, m := range e.is.Mounts {
		if m.Type != "volume" {
			continue
		}
		v, err := inspect[podmanVolume](ctx, "volume", m.Name)
		if err != nil {
			return err
		}
		e.addVolume(m.Name, v.Mountpoint, v.Driver == "local" && len(v.Options) == 0)
	}
	return nil
}

// networks lists the container's addresses and published ports.
func (e *examination) networks(ctx context.Context) error {
	if e.is.HostConfig.NetworkMode != "bridge" {
		return nil
	}
	needs := &e.report.Needs
	needs.Networks = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(e.is.NetworkSettings.Networks)) {
		n, err := inspect[podmanNetwork](ctx, "network", name)
		if err != nil {
			return err
		}
		needs.Networks[name], e.remarks = n.addresses(e.c.ID), append(e.remarks, n.remarks()...)
		for _, s := range n.Subnets {
			if s.Gateway.IsValid() {
				needs.Gateways = append(needs.Gateways, s.Gateway)
			}
		}
		if n.DNS && e.resolves {
			needs.Resolving = append(needs.Resolving, name)
		}
		for _, id := range slices.Sorted(maps.Keys(n.Containers)) {
			if id != e.c.ID {
				e.report.Neighbours = append(e.report.Neighbours, Neighbour{id, n.Containers[id].Name, name})
			}
		}
	}
	for _, inner := range slices.Sorted(maps.Keys(e.is.NetworkSettings.Ports)) {
		for _, p := range e.is.NetworkSettings.Ports[inner] {
			port, _ := strconv.Atoi(p.HostPort)
			needs.Ports = append(needs.Ports, workerapi.Listener{Proto: filepath.Base(inner), Address: cmp.Or(p.HostIP, "0.0.0.0"), Port: port})
		}
	}
	e.notePorts()
	return nil
}
