package container

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container/dockerapi"
	"drover/worker/internal/container/placeholder"
)

// dockerInfo is what drover reads of `docker info`.
type dockerInfo struct {
	ServerVersion, Driver, DockerRootDir, CgroupVersion string
	SecurityOptions                                     []string
}

// The storage drivers of docker's own image store, and of containerd's.
const ownStore, containerdStore = "overlay2", "overlayfs"

func (docker) info(ctx context.Context) (dockerInfo, error) {
	return dockerapi.Get[dockerInfo](ctx, "/info")
}

// setup returns the settings that a container's records and its writable layer depend on.
func (i dockerInfo) setup() map[string]string {
	return map[string]string{"storage driver": i.Driver, "data-root": i.DockerRootDir}
}

// unfit says why this docker can move no container.
func (i dockerInfo) unfit() (found remarks) {
	var major int
	if _, _ = fmt.Sscanf(i.ServerVersion, "%d.", &major); major < 25 {
		found.refuse("install docker 25 or later", "docker %s is too old", i.ServerVersion)
	}
	if i.Driver != ownStore && i.Driver != containerdStore {
		found.refuse("use overlay2, or containerd's image store", "docker has the storage driver %s", i.Driver)
	}
	if i.CgroupVersion != "2" {
		found.refuse("boot the host with cgroup v2 alone", "docker uses cgroup v%s", i.CgroupVersion)
	}
	if slices.Contains(i.SecurityOptions, "name=userns") {
		found.refuse("run dockerd without userns-remap", "docker gives its containers a user namespace")
	}
	for _, program := range []string{"runc", "containerd-shim-runc-v2"} {
		if _, err := exec.LookPath(program); err != nil {
			found.refuse("install it in /usr/bin", "%s is not in the PATH of this host's worker", program)
		}
	}
	return found
}

// store returns the directory below which the writable layers are.
func (i dockerInfo) store() (dir string, err error) {
	if dir = i.DockerRootDir; i.Driver == containerdStore {
		dir = cmp.Or(containerdRoot("/run/docker/containerd/containerd.sock"), containerdRoot(containerdSocket))
	}
	if !placeholder.Fits(dir) {
		return "", errs.New(errs.Refused, "drover cannot receive files in %q, where docker has its layers", dir).
			WithNext("give docker and containerd directories whose paths have only letters, digits and simple signs")
	}
	return dir, nil
}

const containerdSocket = "/run/containerd/containerd.sock"

// listenerOf returns the process that listens at a unix socket, or 0.
func listenerOf(socket string) int {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0
	}
	defer conn.Close()
	peer, err := osfile.Peer(conn)
	if err != nil {
		return 0
	}
	return int(peer.Pid)
}

// containerdRoot returns the directory of the containerd at a socket, or "".
func containerdRoot(socket string) string {
	for d := range proc.Descriptors(listenerOf(socket)) {
		file, _ := os.Readlink(d.Path()) // it may have been closed
		if root, ok := strings.CutSuffix(file, "/io.containerd.metadata.v1.bolt/meta.db"); ok {
			return root
		}
	}
	return ""
}

// CheckTarget implements Manager.
func (d docker) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]Finding, error) {
	var info dockerInfo
	var store string
	c := inv.Container
	err := check(c)
	if err == nil {
		info, err = d.info(ctx)
	}
	if err == nil {
		store, err = info.store()
	}
	if err != nil {
		return asRefusal(err)
	}
	found := slices.Concat(info.unfit(), judgeHost(c), judgeSetup(workload.Docker, info.setup(), inv), judgeHostFiles(c))
	afresh := inv.Cold || c.Setup == nil
	if !inject.Supported && !afresh {
		found.refuse("move it with --mode cold", "on this architecture a tree cannot be restored into a container of docker")
	}
	old, names, err := d.judgeNames(ctx, inv, info)
	if err != nil {
		return nil, err
	}
	networks, err := d.judgeNetworks(ctx, c, old, afresh)
	if err != nil {
		return nil, err
	}
	image, err := judgeImage(ctx, d, c, store)
	return slices.Concat(found, names, networks, image), err
}

// judgeNames refuses a container whose name or named volumes are another one's here. old is the id of the container that
// gives way to it, or "".
func (d docker) judgeNames(ctx context.Context, inv workerapi.Inventory, info dockerInfo) (old string, found remarks, err error) {
	c := inv.Container
	switch other, err := d.inspect(ctx, c.Name); {
	case isMissing(err) || err == nil && other.name() != c.Name: // docker also takes it for the beginning of an id
	case err != nil:
		return "", nil, err
	case !other.lives() && (slices.Contains(c.Replaces, other.ID) || len(c.Replaces) > 0 && other.origin() == c.Origin):
		old = other.ID
	default:
		found.refuse("remove it, or choose another target", "docker has a container %s here already", c.Name)
	}
	others, err := d.list(ctx, append(slices.Clone(c.Replaces), old)...)
	if err != nil {
		return "", nil, err
	}
	for _, dir := range inv.Spec.Found() {
		name := volumeName(dir)
		v, err := d.volume(ctx, name)
		user := slices.IndexFunc(others, func(l dockerListed) bool { return l.hasVolume(name) && l.runs() })
		switch {
		case dir != filepath.Join(info.DockerRootDir, "volumes", name, "_data"):
			found.refuse("set docker up alike on both hosts", "docker keeps no volume at %s here", dir)
		case isMissing(err):
		case err != nil:
			return "", nil, err
		case user >= 0:
			found.refuse("remove that, or choose another target", "volume %s belongs to container %s here", name, others[user].name())
		case v.Driver != "local" || len(v.Options) > 0:
			found.refuse("remove it, or choose another target", "volume %s has a driver or options here", name)
		}
	}
	return old, found, nil
}

// Plan implements Manager. Until docker has created the container, its id is one that no container has.
func (d docker) Plan(ctx context.Context, inv workerapi.Inventory) (c Container, err error) {
	in := inv.Container
	if err := check(in); err != nil {
		return c, err
	}
	info, err := d.info(ctx)
	if err != nil {
		return c, err
	}
	old, found, err := d.judgeNames(ctx, inv, info)
	if err := cmp.Or(err, Refusal(found)); err != nil {
		return c, err
	}
	var id [32]byte
	_, _ = rand.Read(id[:]) // it never fails
	c = Container{Manager: workload.Docker, Name: in.Name, ID: hex.EncodeToString(id[:]), Image: in.Image, Runtime: in.Runtime, Replaces: old}
	c.Planned, c.HostFiles = c.ID, lackingHostFiles(in)
	for name := range in.Networks {
		c.Networks = append(c.Networks, name)
	}
	for _, dir := range inv.Spec.Found() {
		if _, err := os.Lstat(filepath.Dir(dir)); errors.Is(err, fs.ErrNotExist) {
			c.Made = append(c.Made, volumeName(dir))
		}
	}
	c.Store, err = info.store()
	return c, err
}
