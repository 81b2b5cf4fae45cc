package drill

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/driver"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/hooks"
	"drover/worker/host/mounts"
	"drover/worker/records"
	"drover/worker/resources"
)

// makeContainer provides what a container's manager would: its root, the mounts of its bundle, and its streams. The
// manager only provides the image's layers.
func (a *arrival) makeContainer(ctx context.Context, keeper int, r records.Record, from driver.Stored) error {
	name, _ := r.Spec.Container()
	m, own := supervisor.ManagerOf(name).Images, filepath.Join(a.Host.Store.Home(r.Spec.Name), "layer")
	var disk unix.Statfs_t
	if unix.Statfs(filepath.Dir(own), &disk) == nil && disk.Type == unix.OVERLAYFS_SUPER_MAGIC { // it takes no whiteouts
		own = filepath.Join(string(a.Host.KeeperDir(r.Spec.Name)), "layer")
	}
	if err := errors.Join(from.LoadImage(ctx, m), os.MkdirAll(own, 0o755)); err != nil {
		return err
	}
	lower, err := m.Layers(ctx, from.Container.Needs.Image, filepath.Join(a.Host.Store.Home(r.Spec.Name), "image"))
	if err == nil {
		err = from.Fill(ctx, files.List{{Number: files.Layer, Host: own, About: mirror.Layer}})
	}
	if err == nil {
		err = a.makeStreams(from.Container.Records.Streams)
	}
	if err != nil {
		return err
	}
	a.root, a.external = a.Host.KeeperDir(r.Spec.Name).Root(), a.StagedTmpfs()
	return mounts.Inside(keeper, func() error {
		layers, err := a.Host.MakeLayers(r.Spec.Name)
		if err != nil {
			return err
		}
		if err := resources.CoverRoot(a.root, filepath.Join(layers, "root"), slices.Insert(lower, 0, own)...); err != nil {
			return errs.New(errs.Failed, "mount its root: %w", err)
		}
		for i, m := range from.Container.Mounts {
			source, err := provide(m, r, filepath.Join(layers, strconv.Itoa(i)))
			if err != nil {
				return err
			}
			a.external = append(a.external, "mnt["+m.Key+"]:"+source)
		}
		return nil
	})
}

// provide returns the path that a drill mounts in place of one of the container's mounts. If that has to be created, it
// is created at spare.
func provide(m manager.SavedMount, r records.Record, spare string) (string, error) {
	switch m.Kind {
	case manager.OwnCgroup:
		return r.Place.Cgroup, nil
	case manager.OwnFile:
		return spare, errors.Join(os.WriteFile(spare, m.Content, 0o600), os.Chmod(spare, m.Mode.Perm()))
	case manager.EmptyDir:
		return spare, errors.Join(os.Mkdir(spare, 0o755), manager.MakeMountPoints(spare, m.Points))
	}
	if at, err := inCopies(m.Source, r.Place.Volumes); at != "" || err != nil {
		return at, err
	}
	if _, err := os.Stat(m.Source); err != nil {
		return "", errs.New(errs.Refused, "the container has %s mounted, which is not here", m.Source).
			WithNext("put it here, or adopt the container with that directory as a --volume")
	}
	if m.Source == os.DevNull {
		return m.Source, nil
	}
	return resources.Layer(m.Source, spare)
}

// inCopies returns where the copies of the volumes have a path, or "" if it is in no volume. An absolute link in a copy
// names the original, and is followed into the copy of that.
func inCopies(path string, copies []volumes.Volume) (string, error) {
	const maxLinks = 40
	at := path
	for range maxLinks {
		var dir, rest string
		for _, v := range outerFirst(copies) {
			if !v.Shared && mounts.Below(v.Inside, at) {
				dir, rest = v.At(), strings.TrimPrefix(at, v.Inside)
			}
		}
		if dir == "" && at == path {
			return "", nil
		} else if dir == "" {
			break
		}
		link, target := firstLink(dir, rest)
		if link == "" {
			return filepath.Join(dir, rest), nil
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(strings.TrimSuffix(at, rest), filepath.Dir(link), target)
		}
		at = filepath.Join(target, strings.TrimPrefix(rest, link))
	}
	return "", errs.New(errs.Refused, "the container's mount %s leads out of its volumes, to %s", path, at).WithNext("mount that path itself")
}

// firstLink returns the shortest beginning of a path below dir that is a symbolic link, and its target; "" if none is.
func firstLink(dir, path string) (link, target string) {
	for name := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		link += "/" + name
		if target, err := os.Readlink(dir + link); err == nil {
			return link, target
		}
	}
	return "", ""
}

// makeStreams makes pipes in place of those to the container's monitor. Its input stays silent, and its output is
// discarded.
func (a *arrival) makeStreams(names manager.Streams) error {
	a.inherit = map[string]*os.File{}
	for fd, name := range names {
		if name == "" || a.inherit[name] != nil {
			continue
		}
		from, to, err := os.Pipe()
		if err != nil {
			return err
		}
		if a.inherit[name] = from; fd > 0 {
			a.inherit[name] = to
			go func() { _, _ = io.Copy(io.Discard, from) }() // until it is closed
		}
		a.Host.Go(func(ctx context.Context) {
			<-ctx.Done()
			from.Close()
			to.Close()
		})
	}
	return nil
}

// inheritStreams returns the hook that gives the copy of a container its standard streams, and the drill's network
// namespace under the key that the container's images use.
func inheritStreams(streams map[string]*os.File) hooks.Restore {
	return hooks.Restore{
		Name: hooks.DrillStreams,
		Before: func(_ context.Context, req *engine.RestoreRequest) error {
			req.Inherit = map[string]*os.File{manager.NetKey: req.Inherit[driver.NetKey]}
			maps.Copy(req.Inherit, streams)
			return nil
		},
	}
}
