package podman

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/tree/cgroup"
)

// examination is the state of one call of Examine.
type examination struct {
	podmanManager
	manager.Inspection
	is podmanContainer

	resolves bool // this host has podman's name server
}

// Examine implements manager.Mover.
func (p podmanManager) Examine(ctx context.Context, id string, spec workload.Spec) (_ manager.Report, err error) {
	e := &examination{}
	if e.is, err = inspect[podmanContainer](ctx, "container", id); err != nil {
		return manager.Report{}, err
	}
	if e.Inspection, err = manager.NewSource(spec, e.is.container(), e.is.Name, "podman ps --all"); err != nil {
		return manager.Report{}, err
	}
	e.Report.Needs = workerapi.Container{ID: id, Name: e.is.Name, Image: e.Container.Image, Runtime: e.Container.Runtime, AppArmor: e.is.AppArmorProfile}
	e.Findings = e.is.check()
	return e.Run(ctx, e.process, e.setup, e.neighbours, e.volumes, e.secrets, e.networks)
}

// check refuses the options of the container that a move cannot keep.
func (i podmanContainer) check() (found manager.Findings) {
	action, log := i.Config.HealthcheckOnFailureAction, i.HostConfig.LogConfig
	found = manager.ApplyRules(i.Name, []manager.CheckRule{
		{Applies: i.Pod != "", What: "is part of a pod, whose containers could only move together", Fix: "start it outside the pod"},
		{Applies: i.Config.SdNotifyMode == "container" && i.Config.SdNotifySocket != "", What: "has a socket to this host's systemd",
			Fix: "start it with --sdnotify=conmon; in Quadlet, with Notify=healthy or without Notify="},
		{Applies: len(i.Dependencies) > 0, What: "depends on another container",
			Fix: "start it without --requires, and with namespaces of its own"},
		{Applies: i.State.Paused, What: "is paused", Fix: "podman unpause " + i.Name},
		{Applies: i.runsUnnoted(), What: "runs, but podman has not finished starting or stopping it",
			Fix: "if that stays: podman stop " + i.Name + ", then podman start " + i.Name},
		{Applies: i.Image == "", What: "has no image", Fix: "start it from an image, or use `drover run NAME --rootfs PATH`"},
		{Applies: !manager.IsKnownRuntime(i.OCIRuntime), What: "is run by " + i.OCIRuntime, Fix: "start it with crun or runc"},
		{Applies: i.Config.Tty, What: "has a terminal", Fix: "start it without --tty"},
		{Applies: i.HostConfig.Privileged, What: "is privileged", Fix: "start it without --privileged"},
		{Applies: i.Config.SystemdMode, What: "runs systemd, whose cgroups do not move", Fix: "start its program directly"},
		{Applies: i.Config.Timeout > 0, What: "has a time limit, which would begin anew", Fix: "start it without --timeout"},
		{Applies: i.ProcessLabel != "", What: "has an SELinux label", Fix: "start it with --security-opt label=disable"},
		{Applies: strings.HasPrefix(log.Type, "passthrough"), What: "writes to the streams of who started it",
			Fix: "start it with another --log-driver"},
		{Applies: action != "" && action != "none", What: "would fail its health check while it is held, and podman would " + action + " it",
			Fix: "start it without --health-on-failure"},
		{Applies: i.Config.StartupHealthCheck != nil, What: "has a startup health check, which would begin anew",
			Fix: "use --health-start-period instead"},
		{Applies: !slices.Contains([]string{"bridge", "host", "none"}, i.HostConfig.NetworkMode), What: "has the network " + i.HostConfig.NetworkMode,
			Fix: manager.FixNetwork},
	})
	if i.container().Log == "" && log.Type != "none" {
		found.Note("", "its output so far stays in this host's %s", cmp.Or(log.Path, "journal"))
	}
	return found
}

// process checks the container's first process and its monitor.
func (e *examination) process(context.Context) error {
	first, err := proc.Stat(e.Container.Pid)
	if err != nil {
		return err
	}
	if first.Parent != e.Report.Monitor {
		e.Refuse("podman restart "+e.is.Name, "the conmon of container %s has died", e.is.Name)
	}
	if e.Report.Needs.Cgroup, err = cgroup.Of(strconv.Itoa(e.Container.Pid)); err != nil {
		return err
	}
	if manager.IDIn(e.Report.Needs.Cgroup) != e.Container.ID {
		e.Refuse("start it without --cgroups, on a host with cgroup v2 alone", "container %s has no cgroup v2 of its own", e.is.Name)
	}
	e.unit()
	found, err := e.CheckBundle()
	e.Findings = append(e.Findings, found...)
	return err
}

// unit finds the unit of systemd that the container belongs to, by the cgroup of its monitor.
func (e *examination) unit() {
	around, _ := cgroup.Of(strconv.Itoa(e.Report.Monitor)) // one that has died has none
	e.Report.Needs.Unit = manager.UnitOf(around)
	switch labels := e.is.Config.Labels; {
	case e.Report.Needs.Unit.Name != "":
	case labels["PODMAN_SYSTEMD_UNIT"] != "" && labels["io.podman.compose.project"] == "":
		e.Refuse(manager.FixUnit, "container %s runs outside systemd's %s, which would start a second one here", e.is.Name, labels["PODMAN_SYSTEMD_UNIT"])
	case filepath.Base(around) == "runtime" || strings.Contains(around, ".service/"):
		e.Refuse(manager.FixUnit+", without --cgroups", "the conmon of container %s is in the cgroup of who started it, %s", e.is.Name, around)
	}
}

// setup checks podman itself, and measures the image and the writable layer.
func (e *examination) setup(ctx context.Context) error {
	info, err := e.info(ctx)
	if err != nil {
		return err
	}
	needs := &e.Report.Needs
	info.Host.CgroupManager, e.resolves = e.is.HostConfig.CgroupManager, info.resolves()
	needs.Setup, e.Findings = info.setup(), append(e.Findings, info.unfit(ctx, e.Container.Runtime)...)
	if e.Container.Image == "" || e.Container.Layer == "" { // it was refused for that
		return nil
	}
	image, err := inspect[podmanImage](ctx, "image", e.Container.Image)
	if err != nil {
		return err
	}
	return e.MeasureLayers(ctx, image.Size)
}

// neighbours refuses a container that another one depends on: podman would not remove it.
func (e *examination) neighbours(ctx context.Context) error {
	others, err := e.list(ctx, []string{e.Container.ID})
	if err != nil || len(others) == 0 {
		return err
	}
	var all []podmanContainer
	if err := e.ask(ctx, &all, append([]string{"container", "inspect"}, others...)...); manager.IsMissing(err) {
		return e.neighbours(ctx) // one was removed just now
	} else if err != nil {
		return err
	}
	for _, other := range all {
		if slices.Contains(other.Dependencies, e.Container.ID) {
			e.Refuse("podman rm "+other.Name, "container %s depends on %s", other.Name, e.is.Name)
		}
		for _, m := range other.Mounts {
			if m.Type == "volume" && (slices.Contains(e.is.Mounts, m) || slices.Contains(e.Spec.Found(), m.Source)) {
				e.Refuse("podman rm "+other.Name, "container %s also has the volume %s", other.Name, m.Name)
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
		v, err := inspect[manager.NamedVolume](ctx, "volume", m.Name)
		if err != nil {
			return err
		}
		e.AddVolume(m.Name, v)
	}
	mounted := e.Report.Volumes
	e.KeepVolumes()
	e.Report.Needs.ProjectVolumes = !slices.Equal(e.Report.Volumes, mounted)
	return nil
}

// networks lists the container's addresses and published ports.
func (e *examination) networks(ctx context.Context) error {
	if e.is.HostConfig.NetworkMode != "bridge" {
		return nil
	}
	needs := &e.Report.Needs
	needs.Networks = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(e.is.NetworkSettings.Networks)) {
		n, err := inspect[podmanNetwork](ctx, "network", name)
		if err != nil {
			return err
		}
		needs.Networks[name], e.Findings = n.addresses(e.Container.ID), append(e.Findings, n.check()...)
		for _, s := range n.Subnets {
			if s.Gateway.IsValid() {
				needs.Gateways = append(needs.Gateways, s.Gateway)
			}
		}
		if n.DNS && e.resolves {
			needs.Resolving = append(needs.Resolving, name)
		}
		for _, id := range slices.Sorted(maps.Keys(n.Containers)) {
			if id != e.Container.ID {
				e.Report.Neighbours = append(e.Report.Neighbours, manager.Neighbour{ID: id, Name: n.Containers[id].Name, Network: name})
			}
		}
	}
	needs.Ports = manager.PublishedPorts(e.is.NetworkSettings.Ports)
	e.NotePorts()
	return nil
}
