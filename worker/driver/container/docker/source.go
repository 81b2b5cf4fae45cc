package docker

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
	"drover/worker/tree/cgroup"
)

// examination is the state of one call of Examine.
type examination struct {
	dockerManager
	manager.Inspection
	is     dockerContainer
	others []dockerListed
}

// Examine implements manager.Mover.
func (d dockerManager) Examine(ctx context.Context, id string, spec workload.Spec) (report manager.Report, err error) {
	is, c, err := d.find(ctx, id)
	if err != nil {
		return manager.Report{}, err
	}
	defer func() { adviseForCompose(c, report.Remarks) }()
	e := &examination{is: is}
	if e.Inspection, err = manager.NewSource(spec, c, c.Name, "docker ps --all"); err != nil {
		return manager.Report{}, err
	}
	if e.others, err = d.list(ctx, id); err != nil {
		return manager.Report{}, err
	}
	e.Report.Needs = workerapi.Container{ID: id, Origin: e.is.origin(), Name: c.Name, Image: c.Image, Runtime: c.Runtime, AppArmor: e.is.AppArmorProfile}
	e.Findings = e.is.check()
	return e.Run(ctx, e.process, e.setup, e.volumes, e.networks, e.project)
}

// check refuses the options of the container that a move cannot keep.
func (i dockerContainer) check() (found manager.Findings) {
	h := i.HostConfig
	joins := func(mode string) bool { return strings.HasPrefix(mode, "container:") }
	found = manager.ApplyRules(i.name(), []manager.CheckRule{
		{Applies: i.Config.Labels["com.docker.swarm.task.id"] != "", What: "is a task of a swarm, which would start another",
			Fix: "let the swarm move it"},
		{Applies: i.State.Paused, What: "is paused", Fix: "docker unpause " + i.name()},
		{Applies: !slices.Contains([]string{"runc", "io.containerd.runc.v2", placeholder.Runtime}, h.Runtime), What: "is run by " + h.Runtime,
			Fix: "start it with --runtime runc"},
		{Applies: len(h.Links) > 0 && slices.Contains(i.bridges(), defaultBridge), What: "has a --link",
			Fix: "put both containers into a network of their own"},
		{Applies: len(h.VolumesFrom) > 0, What: "has --volumes-from", Fix: "name the volumes with --volume"},
		{Applies: joins(h.PidMode) || joins(h.IpcMode), What: "is in the pid or IPC namespace of another container",
			Fix: "start it with namespaces of its own"},
		{Applies: i.Config.Tty, What: "has a terminal", Fix: "start it without --tty", LiveOnly: true},
		{Applies: h.Privileged, What: "is privileged", Fix: "start it without --privileged", LiveOnly: true},
		{Applies: len(h.DeviceRequests) > 0, What: "has a GPU or another device", Fix: "start it without --gpus and --device", LiveOnly: true},
		{Applies: i.ProcessLabel != "", What: "has an SELinux label", Fix: "start it with --security-opt label=disable", LiveOnly: true},
		{Applies: h.NetworkMode != "host" && slices.ContainsFunc(h.CapAdd, mayChangeNetwork), What: "may have changed its network",
			Fix: "start it without --cap-add NET_ADMIN", LiveOnly: true},
	})
	const fixLog = "start it with --log-driver json-file"
	switch h.LogConfig.Type {
	case "local":
		found.Undecided("log:local", fixLog, "its output so far would be removed with it: its log driver is local").OnlyMoves = true
	case "journald":
		found.Note(fixLog, "its output so far stays in this host's journal")
	}
	return found
}

func mayChangeNetwork(capability string) bool {
	return slices.Contains([]string{"ALL", "NET_ADMIN"}, strings.TrimPrefix(strings.ToUpper(capability), "CAP_"))
}

// process checks the container's first process, its shim and its bundle.
func (e *examination) process(context.Context) (err error) {
	if shim, err := proc.Stat(e.Container.Monitor); err != nil || !strings.HasPrefix(shim.Comm, "containerd-shim") {
		e.Refuse("docker restart "+e.Container.Name, "the shim of container %s has died", e.Container.Name)
	}
	if e.Report.Needs.Cgroup, err = cgroup.Of(strconv.Itoa(e.Container.Pid)); err != nil {
		return err
	}
	found, err := e.CheckBundle()
	e.Findings = append(e.Findings, found.OnlyLive()...)
	return err
}

// setup checks docker itself, and measures the image and the writable layer.
func (e *examination) setup(ctx context.Context) error {
	info, err := e.info(ctx)
	if err != nil {
		return err
	}
	e.Report.Needs.Setup, e.Findings = info.setup(), append(e.Findings, info.unfit()...)
	image, err := e.imageOrStandIn(ctx, bareID(e.is.Image))
	if manager.IsMissing(err) {
		e.Note("", "docker has dropped the image of container %s, so one without a name is made of its layers", e.Container.Name)
		image.Size, err = sizeOfLayers(ctx, e.Container.Pid)
	}
	if err != nil {
		return err
	}
	return e.MeasureLayers(ctx, image.Size)
}

func (dockerManager) volume(ctx context.Context, name string) (manager.NamedVolume, error) {
	return dockerapi.Get[manager.NamedVolume](ctx, "/volumes/"+url.PathEscape(name))
}

// volumes lists the named volumes, and the running containers that have them too.
func (e *examination) volumes(ctx context.Context) error {
	for _, m := range e.is.Mounts {
		if m.Type != "volume" {
			continue
		}
		v, err := e.volume(ctx, m.Name)
		if err != nil {
			return err
		}
		e.AddVolume(m.Name, v)
		for _, other := range e.others {
			if other.runs() && other.hasVolume(m.Name) {
				e.Report.Mates = append(e.Report.Mates, manager.Peer{ID: other.ID, Name: other.name(), Why: "have the volume " + m.Name, Needed: true})
			}
		}
	}
	return nil
}

// networks lists the container's addresses and published ports.
func (e *examination) networks(ctx context.Context) error {
	needs := &e.Report.Needs
	for _, name := range e.is.bridges() {
		n, err := e.network(ctx, name)
		if err != nil {
			return err
		}
		if e.Findings = append(e.Findings, n.check()...); needs.Networks == nil {
			needs.Networks = map[string][]string{}
		}
		needs.Networks[name] = nil
		if name == defaultBridge {
			e.Report.Renumbered = true
			e.Note("", "in docker's default network it gets another address on the target; its published ports stay")
			continue
		}
		link := e.is.NetworkSettings.Networks[name]
		for _, address := range link.addresses() {
			needs.Networks[name] = append(needs.Networks[name], address.String())
		}
		needs.Gateways = append(needs.Gateways, valid(link.Gateway, link.IPv6Gateway)...)
		needs.Resolving, needs.Static = append(needs.Resolving, name), append(needs.Static, e.is.static(name)...)
		for _, other := range e.others {
			if _, in := other.NetworkSettings.Networks[name]; in && other.runs() {
				e.Report.Neighbours = append(e.Report.Neighbours, manager.Neighbour{ID: other.ID, Name: other.name(), Network: name})
			}
		}
	}
	for _, l := range manager.PublishedPorts(e.is.NetworkSettings.Ports) { // docker lists a port on all addresses twice, for IPv4 and IPv6
		if l.Address != "::" || !slices.Contains(needs.Ports, workerapi.Listener{Proto: l.Proto, Address: "0.0.0.0", Port: l.Port}) {
			needs.Ports = append(needs.Ports, l)
		}
	}
	e.NotePorts()
	return e.sharedNetwork(ctx)
}
