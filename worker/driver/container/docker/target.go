package docker

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"

	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
)

// dockerInfo is what drover reads of `docker info`.
type dockerInfo struct {
	ServerVersion, Driver, DockerRootDir, CgroupVersion string
	SecurityOptions                                     []string
	DefaultAddressPools                                 []addressPool
}

// The storage drivers of docker's own image store, and of containerd's.
const ownStore, containerdStore = "overlay2", "overlayfs"

func (dockerManager) info(ctx context.Context) (dockerInfo, error) {
	return dockerapi.Get[dockerInfo](ctx, "/info")
}

// setup returns the settings that a container's records and its writable layer depend on.
func (i dockerInfo) setup() map[string]string {
	return map[string]string{"storage driver": i.Driver, "data-root": i.DockerRootDir}
}

// unfit returns the reasons, if any, why this host's docker cannot take part in any move.
func (i dockerInfo) unfit() (found manager.Findings) {
	var major int
	if _, _ = fmt.Sscanf(i.ServerVersion, "%d.", &major); major < 25 {
		found.Refuse("install docker 25 or later", "docker %s is too old", i.ServerVersion)
	}
	if i.Driver != ownStore && i.Driver != containerdStore {
		found.Refuse("use overlay2, or containerd's image store", "docker has the storage driver %s", i.Driver)
	}
	if i.CgroupVersion != "2" {
		found.Refuse("boot the host with cgroup v2 alone", "docker uses cgroup v%s", i.CgroupVersion)
	}
	if slices.Contains(i.SecurityOptions, "name=userns") {
		found.Refuse("run dockerd without userns-remap", "docker gives its containers a user namespace")
	}
	for _, program := range []string{"runc", "containerd-shim-runc-v2"} {
		if _, err := exec.LookPath(program); err != nil {
			found.Refuse("install it in /usr/bin", "%s is not in the PATH of this host's worker", program)
		}
	}
	return found
}

// needed returns a container's needs without those that docker meets by itself. It loads its own AppArmor profile at a
// start, and a container that is started afresh gets whatever this host has.
func (i dockerInfo) needed(c workerapi.Container, cold bool) *workerapi.Container {
	if c.AppArmor == "docker-default" && (cold || slices.Contains(i.SecurityOptions, "name=apparmor")) {
		c.AppArmor = ""
	}
	if cold {
		c.Masks = nil
	}
	return &c
}

// store returns the directory below which the writable layers are.
func (i dockerInfo) store() (dir string, err error) {
	if dir = i.DockerRootDir; i.Driver == containerdStore {
		dir = cmp.Or(manager.RootAt("/run/docker/containerd/containerd.sock"), manager.RootAt(manager.ContainerdSocket))
	}
	if !placeholder.Fits(dir) {
		return "", errs.New(errs.Refused, "drover cannot receive files in %q, where docker has its layers", dir).
			WithNext("give docker and containerd directories whose paths have only letters, digits and simple signs")
	}
	return dir, nil
}

// CheckTarget implements manager.Mover.
func (d dockerManager) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]manager.Finding, error) {
	var info dockerInfo
	var store string
	c := inv.Container
	err := manager.Validate(c)
	if err == nil {
		info, err = d.info(ctx)
	}
	if err == nil {
		store, err = info.store()
	}
	if err != nil {
		return manager.AsRefusal(err)
	}
	found := slices.Concat(info.unfit(), manager.HostProvides(info.needed(*c, inv.Cold)), manager.SameSetup(workload.Docker, info.setup(), inv), checkHostFiles(c))
	afresh := inv.Cold || c.Setup == nil
	if !inject.Supported && !afresh {
		found.Refuse("move it with --mode cold", "on this architecture a service cannot be restored into a container of docker")
	}
	old, names, err := d.checkNames(ctx, inv, info)
	if err != nil {
		return nil, err
	}
	networks, err := d.checkNetworks(ctx, c, old, afresh)
	if err != nil {
		return nil, err
	}
	tags, more, err := d.checkImageNames(ctx, c)
	if err != nil {
		return nil, err
	}
	files, err := d.projects().checkProject(ctx, inv)
	if err != nil {
		return nil, err
	}
	found = slices.Concat(found, tags, files, manager.DiskSpace(store, more))
	image, err := manager.ImageFits(ctx, d, c, store)
	return slices.Concat(found, names, networks, image), err
}

// checkNames refuses a container whose name or named volumes are in use on this host. old is the id of the stopped
// container that the incoming one replaces, or "".
func (d dockerManager) checkNames(ctx context.Context, inv workerapi.Inventory, info dockerInfo) (old string, found manager.Findings, err error) {
	c := inv.Container
	switch other, err := d.inspect(ctx, c.Name); {
	case manager.IsMissing(err) || err == nil && other.name() != c.Name: // docker also takes it for the beginning of an id
	case err != nil:
		return "", nil, err
	case !other.lives() && (slices.Contains(c.Replaces, other.ID) || len(c.Replaces) > 0 && other.origin() == c.Origin):
		old = other.ID
	case other.isLeftoverOf(c.Project):
		found.Note("", "the project's earlier container %s is replaced, and its files are set aside", c.Name)
	default:
		found.Refuse("if it is of no use, run there: docker rm "+c.Name+"; or choose another target", "docker has a container %s here already", c.Name)
	}
	others, err := d.list(ctx, append(slices.Clone(c.Replaces), old)...)
	if err != nil {
		return "", nil, err
	}
	taken, err := manager.VolumesFree(workload.Docker, filepath.Join(info.DockerRootDir, "volumes"), inv.Spec, func(name string) (v manager.NamedVolume, user string, err error) {
		if i := slices.IndexFunc(others, func(l dockerListed) bool { return l.hasVolume(name) && l.runs() }); i >= 0 {
			user = others[i].name()
		}
		v, err = d.volume(ctx, name)
		return v, user, err
	})
	return old, append(found, taken...), err
}

// Plan implements manager.Mover. Until docker has created the container, its id is one that no container has.
func (d dockerManager) Plan(ctx context.Context, inv workerapi.Inventory) (c manager.Container, err error) {
	in := inv.Container
	if err := manager.Validate(in); err != nil {
		return c, err
	}
	info, err := d.info(ctx)
	if err != nil {
		return c, err
	}
	old, found, err := d.checkNames(ctx, inv, info)
	if err := cmp.Or(err, manager.Refusal(found)); err != nil {
		return c, err
	}
	var id [32]byte
	_, _ = rand.Read(id[:]) // it never fails
	c = manager.Container{Manager: workload.Docker, Name: in.Name, ID: hex.EncodeToString(id[:]), Image: in.Image, Runtime: in.Runtime, Replaces: old}
	c.Planned, c.HostFiles = c.ID, lackingHostFiles(in)
	for name := range in.Networks {
		c.Networks = append(c.Networks, name)
	}
	c.Made = manager.MissingVolumes(inv.Spec)
	c.Store, err = info.store()
	return c, err
}
