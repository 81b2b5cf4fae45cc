package manager

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// AsRefusal turns an error that has advice into a finding that refuses the move. Any other error is returned as it is.
func AsRefusal(err error) ([]Finding, error) {
	if next := errs.NextOf(err); next != "" {
		code := cmp.Or(errs.CodesOf(err)...)
		return []Finding{{Refuses: true, Detail: err.Error(), Mend: next, Code: code}}, nil
	}
	return nil, err
}

// SameSetup refuses each setting of a manager that differs between this host and the source.
func SameSetup(manager string, here map[string]string, inv workerapi.Inventory) (found Findings) {
	for _, what := range slices.Sorted(maps.Keys(here)) {
		if there := inv.Container.Setup; there != nil && here[what] != there[what] {
			found.Refuse("set "+manager+" up alike on both hosts", "%s's %s is %s here, and %s on %s", manager, what, here[what], there[what], inv.Host)
		}
	}
	return found
}

// HostProvides refuses a container if this host lacks the sources of its bind mounts or its AppArmor profile, or
// differs from the source in which masked paths exist.
func HostProvides(c *workerapi.Container) (found Findings) {
	for _, path := range c.Paths {
		if _, err := os.Stat(path); err != nil {
			found.Refuse("put it here, or adopt the container with that directory as a --volume", "the container has %s mounted, which is not here", path)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(c.Masks)) {
		if _, err := os.Stat(path); (err == nil) != c.Masks[path] {
			found.Refuse("choose a target with the same kernel; podman can also start it with --security-opt unmask="+path,
				"%s is hidden from the container, and only one of the two hosts has it", path)
		}
	}
	if c.AppArmor != "" && c.AppArmor != "unconfined" {
		loaded, _ := os.ReadFile("/sys/kernel/security/apparmor/profiles") // without AppArmor there are none
		if !strings.Contains("\n"+string(loaded), "\n"+c.AppArmor+" (") {
			found.Refuse("load it; a manager loads its own when it starts any container", "the AppArmor profile %s is not loaded here", c.AppArmor)
		}
	}
	return found
}

// ImageFits notes whether the image must be copied, and refuses the container if store lacks the disk space for the
// image and the writable layer.
func ImageFits(ctx context.Context, m Images, c *workerapi.Container, store string) (found Findings, err error) {
	has, err := m.HasImage(ctx, c.Image)
	if err != nil {
		return nil, err
	}
	need, image := c.LayerBytes, "is here"
	if !has { // a manager makes two temporary copies, mostly on the same disk
		need, image = need+3*c.ImageBytes, fmt.Sprintf("comes along (%d MiB)", c.ImageBytes>>20)
	}
	found.Note("", "image %.12s %s; the writable layer has %d MiB", c.Image, image, c.LayerBytes>>20)
	return append(found, DiskSpace(store, need)...), nil
}

// DiskSpace refuses a move if the file system of store has fewer than need bytes free.
func DiskSpace(store string, need int64) (found Findings) {
	var disk unix.Statfs_t
	if unix.Statfs(store, &disk) == nil && int64(disk.Bavail)*disk.Bsize < need {
		found.Refuse("free some, or choose another target", "%s lacks room for %d MiB", store, need>>20)
	}
	return found
}

// ImageLoaded fails if a manager lacks an image that it has just loaded.
func ImageLoaded(ctx context.Context, m Images, id string) error {
	has, err := m.HasImage(ctx, id)
	if err == nil && !has {
		err = errs.New(errs.Failed, "image %.12s has got another id on its way", id).WithNext("pull it on the target by its digest")
	}
	return err
}
