package container

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container/dockerapi"
	"drover/worker/internal/container/placeholder"
	"drover/worker/internal/tree/cgroup"
)

// dockerLook is one look at a container on its source.
type dockerLook struct {
	docker
	look
	is     dockerContainer
	others []dockerListed
}

// Examine implements Manager.
func (d docker) Examine(ctx context.Context, id string, spec workload.Spec) (_ Report, err error) {
	e := &dockerLook{look: look{spec: spec}}
	if e.is, e.c, err = d.find(ctx, id); err != nil {
		return Report{}, err
	}
	if e.c.Pid == 0 {
		return Report{}, errs.New(errs.Conflict, "container %s does not run", e.c.Name).WithNext("see `docker ps --all`")
	}
	if e.cfg, err = e.c.config(); err != nil {
		return Report{}, err
	}
	if e.others, err = d.list(ctx, id); err != nil {
		return Report{}, err
	}
	e.report.Monitor = e.c.Monitor
	e.report.Needs = workerapi.Container{ID: id, Origin: e.is.origin(), Name: e.c.Name, Image: e.c.Image, Runtime: e.c.Runtime, AppArmor: e.is.AppArmorProfile}
	e.remarks = e.is.remarks()
	for _, look := range []func(context.Context) error{e.process, e.setup, e.volumes, e.networks, e.project} {
		if err := look(ctx); err != nil {
			return Report{}, errs.New(errs.KindOf(err), "look at container %s: %w", e.c.Name, err)
		}
	}
	e.binds()
	e.report.Remarks = e.remarks
	return e.report, nil
}

// remarks judges the options that the container was made with.
func (i dockerContainer) remarks() (found remarks) {
	h := i.HostConfig
	joins := func(mode string) bool { return strings.HasPrefix(mode, "container:") }
	for _, rule := range []struct {
		applies, live bool
		what, fix     string
	}{
		{i.Config.Labels["com.docker.swarm.task.id"] != "", false, "is a task of a swarm, which would start another", "let the swarm move it"},
		{i.State.Paused, false, "is paused", "docker unpause " + i.name()},
		{!slices.Contains([]string{"runc", "io.containerd.runc.v2", placeholder.Runtime}, h.Runtime), false, "is run by " + h.Runtime, "start it with --runtime runc"},
		{len(h.Links) > 0 && slices.Contains(i.bridges(), defaultBridge), false, "has a --link", "put both containers into a network of their own"},
		{len(h.VolumesFrom) > 0, false, "has --volumes-from", "name the volumes with --volume"},
		{joins(h.NetworkMode) || joins(h.PidMode) || joins(h.IpcMode), false, "is in a namespace of another container", "start it with namespaces of its own"},
		{i.Config.Tty, true, "has a terminal", "start it without --tty"},
		{h.Privileged, true, "is privileged", "start it without --privileged"},
		{len(h.DeviceRequests) > 0, true, "has a GPU or another device", "start it without --gpus and --device"},
		{i.ProcessLabel != "", true, "has an SELinux label", "start it with --security-opt label=disable"},
		{h.NetworkMode != "host" && slices.ContainsFunc(h.CapAdd, mayChangeNetwork), true, "may have changed its network", "start it without --cap-add NET_ADMIN"},
	} {
		if rule.live {
			rule.fix += ", or move it with --mode cold"
		}
		if rule.applies {
			found = append(found, Finding{Refuses: true, Live: rule.live, Detail: "container " + i.name() + " " + rule.what, Mend: rule.fix})
		}
	}
	if log := h.LogConfig.Type; log == "local" || log == "journald" {
		found.note("start it with --log-driver json-file", "its output so far does not move: its log driver is %s", log)
	}
	return found
}

func mayChangeNetwork(capability string) bool {
	return slices.Contains([]string{"ALL", "NET_ADMIN"}, strings.TrimPrefix(strings.ToUpper(capability), "CAP_"))
}

// process looks at the container's first process, its shim, and who shares its namespaces.
func (e *dockerLook) process(context.Context) (err error) {
	if shim, err := proc.Stat(e.c.Monitor); err != nil || !strings.HasPrefix(shim.Comm, "containerd-shim") {
		e.refuse("docker restart "+e.c.Name, "the shim of container %s has died", e.c.Name)
	}
	if e.report.Needs.Cgroup, err = cgroup.Of(strconv.Itoa(e.c.Pid)); err != nil {
		return err
	}
	for _, other := range e.others {
		if !other.runs() {
			continue
		}
		if with, ok := strings.CutPrefix(other.HostConfig.NetworkMode, "container:"); ok && (with == e.c.Name || strings.HasPrefix(e.c.ID, with)) {
			e.refuse("docker rm --force "+other.name(), "container %s is in the network of %s", other.name(), e.c.Name)
		}
	}
	found, err := e.c.examineBundle(e.cfg, &e.report)
	e.remarks = append(e.remarks, found.onlyLive()...)
	return err
}

// setup looks at docker itself, and weighs the image and the writable layer.
func (e *dockerLook) setup(ctx context.Context) error {
	info, err := e.info(ctx)
	if err != nil {
		return err
	}
	e.report.Needs.Setup, e.remarks = info.setup(), append(e.remarks, info.unfit()...)
	image, err := e.image(ctx, e.is.Image)
	if isMissing(err) {
		e.refuse("create the container anew", "the image of container %s has been removed", e.c.Name)
	} else if err != nil {
		return err
	}
	return e.weigh(ctx, image.Size)
}

type dockerVolume struct {
	Driver, Mountpoint string
	Labels, Options    map[string]string
}

func (docker) volume(ctx context.Context, name string) (dockerVolume, error) {
	return dockerapi.Get[dockerVolume](ctx, "/volumes/"+url.PathEscape(name))
}

// volumes lists the named volumes, and the running containers that have them too.
func (e *dockerLook) volumes(ctx context.Context) error {
	for _, m := range e.is.Mounts {
		if m.Type != "volume" {
			continue
		}
		v, err := e.volume(ctx, m.Name)
		if err != nil {
			return err
		}
		e.addVolume(m.Name, v.Mountpoint, v.Driver == "local" && len(v.Options) == 0)
		for _, other := range e.others {
			if other.runs() && other.hasVolume(m.Name) {
				e.report.Mates = append(e.report.Mates, Peer{other.ID, other.name(), "have the volume " + m.Name, true})
			}
		}
	}
	return nil
}

// networks lists the container's addresses and published ports.
func (e *dockerLook) networks(ctx context.Context) error {
	needs := &e.report.Needs
	for _, name := range e.is.bridges() {
		n, err := e.network(ctx, name)
		if err != nil {
			return err
		}
		if e.remarks = append(e.remarks, n.remarks()...); needs.Networks == nil {
			needs.Networks = map[string][]string{}
		}
		needs.Networks[name] = nil
		if name == defaultBridge {
			e.report.Renumbered = true
			e.note("", "in docker's default network it gets another address on the target; its published ports stay")
			continue
		}
		link := e.is.NetworkSettings.Networks[name]
		for _, address := range link.addresses() {
			needs.Networks[name] = append(needs.Networks[name], address.String())
		}
		needs.Gateways = append(needs.Gateways, slices.DeleteFunc([]netip.Addr{link.Gateway, link.IPv6Gateway}, func(a netip.Addr) bool { return !a.IsValid() })...)
		needs.Resolving = append(needs.Resolving, name)
		for _, other := range e.others {
			if _, in := other.NetworkSettings.Networks[name]; in && other.runs() {
				e.report.Neighbours = append(e.report.Neighbours, Neighbour{other.ID, other.name(), name})
			}
		}
	}
	for _, inner := range slices.Sorted(maps.Keys(e.is.NetworkSettings.Ports)) {
		for _, p := range e.is.NetworkSettings.Ports[inner] {
			port, _ := strconv.Atoi(p.HostPort)
			l := workerapi.Listener{Proto: filepath.Base(inner), Address: cmp.Or(p.HostIP, "0.0.0.0"), Port: port}
			if l.Address != "::" || !slices.Contains(needs.Ports, workerapi.Listener{Proto: l.Proto, Address: "0.0.0.0", Port: port}) {
				needs.Ports = append(needs.Ports, l)
			}
		}
	}
	e.notePorts()
	return nil
}
