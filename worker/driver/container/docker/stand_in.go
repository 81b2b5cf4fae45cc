package docker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
)

// containerd's image store forgets an image when a build takes its name, even if a container runs on it. Only the layers
// below that container's root are left. drover makes a stand-in of them: an image with one layer, whose label names the
// lost image. Everything else goes on asking for the lost image's id, and imageOrStandIn answers.
//
// A stand-in gets no name, because it lacks the settings for new containers. It stays until `docker image prune`.

const standInLabel = "drover.stands-for"

// makingStandIn keeps a move and a restore point from making the same stand-in.
var makingStandIn sync.Mutex

func (i dockerImage) isStandIn() bool { return i.Config.Labels[standInLabel] != "" }

// imageOrStandIn returns the image with an id, or else its stand-in.
func (d dockerManager) imageOrStandIn(ctx context.Context, id string) (dockerImage, error) {
	image, err := d.image(ctx, "sha256:"+id)
	if !manager.IsMissing(err) {
		return image, err
	}
	all, unlisted := dockerapi.Get[[]struct{ ID string }](ctx, "/images/json"+withLabel(standInLabel+"="+id))
	if len(all) == 0 {
		return image, cmp.Or(unlisted, err)
	}
	return d.image(ctx, all[0].ID)
}

// imageToSave is imageOrStandIn, and makes the stand-in if necessary.
func (d dockerManager) imageToSave(ctx context.Context, id string) (dockerImage, error) {
	if image, err := d.image(ctx, "sha256:"+id); !manager.IsMissing(err) {
		return image, err
	}
	makingStandIn.Lock()
	defer makingStandIn.Unlock()
	image, missing := d.imageOrStandIn(ctx, id)
	if !manager.IsMissing(missing) {
		return image, missing
	}
	all, err := d.list(ctx)
	i := slices.IndexFunc(all, func(l dockerListed) bool { return bareID(l.ImageID) == id && l.runs() })
	if i < 0 {
		return image, cmp.Or(err, missing)
	}
	_, c, err := d.find(ctx, all[i].ID)
	if err == nil {
		err = importLayers(ctx, manager.LowerDirs(c.Pid), id)
	}
	if err != nil {
		return image, errs.Wrap(err, "make an image of the layers of container %s", all[i].name())
	}
	return d.imageOrStandIn(ctx, id)
}

// importLayers makes the stand-in for an image from the directories of its layers.
func importLayers(ctx context.Context, layers []string, id string) error {
	root, err := mountLayers(layers)
	if err != nil {
		return err
	}
	defer root.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tar := exec.CommandContext(ctx, "tar", "--create", "--numeric-owner", "--xattrs", "--xattrs-include=*", "--directory=/proc/self/fd/3", ".")
	var complaint strings.Builder
	tar.ExtraFiles, tar.Stderr = []*os.File{root}, &complaint
	archive, out := io.Pipe()
	tar.Stdout = out
	var writing sync.WaitGroup
	writing.Go(func() {
		err := tar.Run()
		out.CloseWithError(errs.Wrap(err, "tar: %s", strings.TrimSpace(complaint.String()))) // docker must not import a part
	})
	err = dockerapi.Import(ctx, archive, url.Values{"changes": {"LABEL " + standInLabel + "=" + strconv.Quote(id)}})
	cancel()
	archive.Close()
	writing.Wait()
	return err
}

// mountLayers returns the root of a read-only overlay, which is mounted nowhere.
func mountLayers(layers []string) (*os.File, error) {
	var short []string // the options must fit into a page
	for _, path := range layers {
		layer, err := os.OpenFile(path, unix.O_PATH|unix.O_DIRECTORY, 0)
		if err != nil {
			return nil, err
		}
		defer layer.Close()
		short = append(short, osfile.Path(layer))
	}
	at, err := os.MkdirTemp("", "drover-layers")
	if err != nil {
		return nil, err
	}
	defer os.Remove(at)
	if err := unix.Mount("overlay", at, "overlay", unix.MS_RDONLY, "lowerdir="+strings.Join(short, ":")); err != nil {
		return nil, os.NewSyscallError("mount", err)
	}
	root, err := os.Open(at)
	return root, errors.Join(err, unix.Unmount(at, unix.MNT_DETACH))
}

// sizeOfLayers returns the bytes in the layers below the root of a process.
func sizeOfLayers(ctx context.Context, pid int) (bytes int64, err error) {
	for _, layer := range manager.LowerDirs(pid) {
		size, err := manager.SizeOf(ctx, layer)
		if err != nil {
			return 0, err
		}
		bytes += size
	}
	return bytes, nil
}
