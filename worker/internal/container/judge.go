package container

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/discover"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/host/mounts"
)

// This file has the doctor's checks that are the same for all managers.

// look is one look at a container on its source.
type look struct {
	remarks
	report Report
	spec   workload.Spec
	c      Container
	cfg    config
}

// weigh notes the sizes of the image and of the writable layer.
func (e *look) weigh(ctx context.Context, image int64) (err error) {
	if e.c.Layer == "" { // it was refused for that
		return nil
	}
	e.report.Needs.ImageBytes = image
	e.report.Needs.LayerBytes, err = sizeOf(ctx, e.c.Layer)
	return err
}

// sizeOf returns the bytes of the files in a directory.
func sizeOf(ctx context.Context, path string) (int64, error) {
	dir, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	return mirror.Size(ctx, mirror.Volume{Dir: dir, Skip: func(string) bool { return false }})
}

// addVolume lists a named volume. plain says that it is a directory of this host's.
func (e *look) addVolume(name, dir string, plain bool) {
	switch {
	case !plain:
		e.refuse("mount it on the hosts, and give the container that directory", "volume %s has a driver or options", name)
	case !slices.Contains(e.report.Volumes, dir):
		e.report.Volumes = append(e.report.Volumes, dir)
		slices.Sort(e.report.Volumes)
		e.note("", "volume %s moves along", name)
	}
}

func (e *look) notePorts() {
	if len(e.report.Needs.Ports) > 0 && e.spec.Address == "" {
		e.note("adopt it with --address, and have clients use that", "its published ports will be at the target's address")
	}
}

// binds sorts what the container has mounted of its host. Only its user can say whose a writable directory is.
func (e *look) binds() {
	spec := e.spec.WithFound(e.report.Volumes)
	for _, m := range e.cfg.Mounts {
		if !m.isBind() {
			continue
		}
		in := func(dir string) bool { return mounts.Below(mounts.Resolve(dir), mounts.Resolve(m.Source)) }
		_, comes := e.report.Needs.Secrets[m.Source]
		managers := strings.Contains(m.Source, e.c.ID) // as /etc/hosts, which the target's manager makes anew
		b := Bind{Host: m.Source, Inside: e.c.resolve(m.Destination), Carried: managers || comes || slices.ContainsFunc(spec.Carried(), in)}
		if e.report.Binds = append(e.report.Binds, b); b.Carried {
			continue
		}
		e.report.Needs.Paths = append(e.report.Needs.Paths, m.Source)
		if m.has("ro", "rro") || slices.ContainsFunc(spec.Shared(), in) {
			e.note("", "%s does not move: the container gets the target's", m.Source)
			continue
		}
		dir := m.Source
		if info, err := os.Stat(dir); err == nil && !info.IsDir() {
			dir = filepath.Dir(dir)
		}
		fix := "adopt it with --volume " + dir + " if all of that is the container's, or with --volume " + dir + ":shared if every host has it"
		if discover.IsSystem(dir) {
			fix = dir + " belongs to the host and cannot move: give the container a named volume instead"
		}
		e.refuse(fix+"; or mount it with :ro", "container %s may write this host's %s", e.report.Needs.Name, m.Source)
	}
}

const fixNetwork = "start it in a bridge network with published ports, or with --network host; adopt it with --address"

// judgeReach refuses a network that reaches beyond its host. A manager sets the target's side up before the freeze.
func judgeReach(name, driver, link string, unmanaged bool) (found remarks) {
	open := driver != "bridge" || unmanaged
	if bridge, err := netlink.LinkByName(link); err == nil {
		links, _ := netlink.LinkList() // a list that has changed meanwhile will do
		open = open || slices.ContainsFunc(links, func(l netlink.Link) bool {
			return l.Attrs().MasterIndex == bridge.Attrs().Index && l.Type() != "veth"
		})
	}
	if open {
		found.refuse(fixNetwork, "network %s (%s) reaches beyond this host: two hosts would answer for the container's address", name, driver)
	}
	return found
}

// asRefusal turns an error that has advice into a remark.
func asRefusal(err error) ([]Finding, error) {
	if next := errs.NextOf(err); next != "" {
		return []Finding{{Refuses: true, Detail: err.Error(), Mend: next}}, nil
	}
	return nil, err
}

// judgeSetup compares a manager's settings with the source's.
func judgeSetup(manager string, here map[string]string, inv workerapi.Inventory) (found remarks) {
	for _, what := range slices.Sorted(maps.Keys(here)) {
		if there := inv.Container.Setup; there != nil && here[what] != there[what] {
			found.refuse("set "+manager+" up alike on both hosts", "%s's %s is %s here, and %s on %s", manager, what, here[what], there[what], inv.Host)
		}
	}
	return found
}

// judgeHost looks for what the container takes from whatever host it is on.
func judgeHost(c *workerapi.Container) (found remarks) {
	for _, path := range c.Paths {
		if _, err := os.Stat(path); err != nil {
			found.refuse("put it here, or adopt the container with that directory as a --volume", "the container has %s mounted, which is not here", path)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(c.Masks)) {
		if _, err := os.Stat(path); (err == nil) != c.Masks[path] {
			found.refuse("choose a target with the same kernel; podman can also start it with --security-opt unmask="+path,
				"%s is hidden from the container, and only one of the two hosts has it", path)
		}
	}
	if c.AppArmor != "" && c.AppArmor != "unconfined" {
		loaded, _ := os.ReadFile("/sys/kernel/security/apparmor/profiles") // without AppArmor there are none
		if !strings.Contains("\n"+string(loaded), "\n"+c.AppArmor+" (") {
			found.refuse("load it; a manager loads its own when it starts any container", "the AppArmor profile %s is not loaded here", c.AppArmor)
		}
	}
	return found
}

// judgeImage reports whether the image must be copied, and checks the room for it and the writable layer.
func judgeImage(ctx context.Context, m Manager, c *workerapi.Container, store string) (found remarks, err error) {
	has, err := m.HasImage(ctx, c.Image)
	if err != nil {
		return nil, err
	}
	need, image := c.LayerBytes, "is here"
	if !has { // a manager makes two temporary copies, mostly on the same disk
		need, image = need+3*c.ImageBytes, fmt.Sprintf("comes along (%d MiB)", c.ImageBytes>>20)
	}
	found.note("", "image %.12s %s; the writable layer has %d MiB", c.Image, image, c.LayerBytes>>20)
	return append(found, judgeRoom(store, need)...), nil
}

// judgeRoom refuses a disk that lacks that many bytes.
func judgeRoom(store string, need int64) (found remarks) {
	var disk unix.Statfs_t
	if unix.Statfs(store, &disk) == nil && int64(disk.Bavail)*disk.Bsize < need {
		found.refuse("free some, or choose another target", "%s lacks room for %d MiB", store, need>>20)
	}
	return found
}

// hasLoaded fails if a manager lacks an image that it has just loaded.
func hasLoaded(ctx context.Context, m Manager, id string) error {
	has, err := m.HasImage(ctx, id)
	if err == nil && !has {
		err = errs.New(errs.Failed, "image %.12s has got another id on its way", id).WithNext("pull it on the target by its digest")
	}
	return err
}
