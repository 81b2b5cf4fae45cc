package pod

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/fdtable"
	"drover/internal/linux/image"
	"drover/internal/linux/proc"
	"drover/worker/internal/container"
	"drover/worker/internal/container/kube"
	"drover/worker/internal/files"
	"drover/worker/internal/hooks"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/network"
	"drover/worker/internal/state/records"
)

// podImage is the file among the images that holds a podState.
const podImage = "drover-pod.img"

// podState is what a container of a pod needs besides its tree and its directories.
type podState struct {
	Log []byte `json:"log,omitempty"`
	// Versions are files of ConfigMaps, Secrets and the like, by where their volumes are mounted. The kubelet keeps those in
	// a directory that is named by the time, so the replacement lacks the paths that the tree has open.
	Versions map[string][]container.HostFile `json:"versions,omitempty"`
}

// dumpPod returns the hook that writes podImage, flushes the pod's shared volumes, and relays its connections if the pod
// asks for that.
func dumpPod(r records.Record) hooks.Dump {
	c := *r.Place.Container
	var saved podState
	return hooks.Dump{
		Name: hooks.Pod,
		WhileFrozen: func(engine.DumpRequest) (err error) {
			saved.Versions, err = openVersions(c, r.Pids())
			return err
		},
		After: func(req engine.DumpRequest, _ engine.Hold) (err error) {
			images := files.Through(req.Images)
			var text []byte
			if saved.Log, err = kube.LastLog(c); err == nil {
				text, err = json.Marshal(saved)
			}
			err = errors.Join(err, os.WriteFile(filepath.Join(images, podImage), text, 0o600), leaveIPC(r, images), flushClaims(r))
			if err == nil && r.Spec.Relays() {
				err = relay(r, images)
			}
			return errs.Wrap(err, "save the rest of its pod")
		},
		Undo: func() error { return source{}.TakeBack(r) },
	}
}

// leaveIPC takes the pod's System V objects out of the images, unless this container is the one that restores them.
func leaveIPC(r records.Record, images string) error {
	all := image.SystemVImages(images)
	if len(all) == 0 {
		return nil
	}
	c := r.Place.Container
	switch users := kube.SystemVUsers(kube.PodContainers(*c)); {
	case len(users) > 1:
		return errs.New(errs.Refused, "the containers %s have System V memory attached", strings.Join(users, " and "))
	case len(users) == 1 && users[0] == c.Name, len(users) == 0 && r.Spec.Pod.First:
		return nil
	}
	var err error
	for _, file := range all {
		err = errors.Join(err, os.Remove(file))
	}
	return err
}

// flushClaims lets the target see what the container has written to volumes that every node has.
func flushClaims(r records.Record) error {
	if len(r.Spec.Pod.Claims) == 0 {
		return nil
	}
	c := r.Place.Container
	binds, err := c.Binds(true)
	for _, source := range binds {
		own := slices.ContainsFunc(c.Pod.Dirs, func(dir string) bool { return mounts.Below(dir, source) })
		if info, gone := os.Stat(source); !own && gone == nil && info.IsDir() && filepath.Base(source) != "etc-hosts" {
			err = errors.Join(err, flush(source))
		}
	}
	return err
}

// versionPrefix begins the name of the directory that has one version of a volume's files.
const versionPrefix = "..2"

// openVersions returns podState.Versions for the volumes in which the processes have something open, or may watch something.
func openVersions(c container.Container, pids []int) (map[string][]container.HostFile, error) {
	var used []string
	watches := false
	note := func(path string) {
		if watches = watches || path == "anon_inode:inotify"; strings.Contains(path, "/"+versionPrefix) {
			used = append(used, path)
		}
	}
	for d := range fdtable.NotConnections(pids...) {
		note(d.Target())
	}
	for _, pid := range pids {
		cwd, _ := os.Readlink(proc.Path(pid, "cwd")) // a zombie has none
		note(cwd)
		_ = proc.EachMapping(pid, func(m proc.Mapping) { note(m.Path) }) // likewise
	}
	if len(used) == 0 && !watches {
		return nil, nil //nolint:nilnil // it needs none
	}
	binds, err := c.Binds(false)
	all := map[string][]container.HostFile{}
	for inside, source := range binds {
		versions, _ := os.ReadDir(source) // it may be a file
		for _, v := range versions {
			isOpen := func(path string) bool { return strings.Contains(path, "/"+v.Name()) }
			if strings.HasPrefix(v.Name(), versionPrefix) && mounts.Below(c.Pod.Dir, source) && (watches || slices.ContainsFunc(used, isOpen)) {
				read, failed := readVersion(source, v.Name())
				all[inside], err = append(all[inside], read...), errors.Join(err, errs.Except(failed, fs.ErrNotExist))
			}
		}
	}
	return all, err
}

// readVersion reads a directory of a volume. The paths are relative to the volume.
func readVersion(volume, name string) (all []container.HostFile, err error) {
	root, err := os.OpenRoot(volume)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	err = fs.WalkDir(root.FS(), name, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() && !d.Type().IsRegular() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		owner := info.Sys().(*syscall.Stat_t)
		f := container.HostFile{Path: path, Mode: info.Mode(), UID: int(owner.Uid), GID: int(owner.Gid)}
		if !d.IsDir() {
			f.Content, err = root.ReadFile(path)
		}
		all = append(all, f)
		return err
	})
	return all, err
}

// writeVersions adds files to a volume. Another container of the pod may be adding the same.
func writeVersions(volume string, all []container.HostFile) error {
	root, err := os.OpenRoot(volume)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, f := range all {
		switch {
		case !strings.HasPrefix(f.Path, versionPrefix):
			return errs.New(errs.Invalid, "%q is no file of a volume", f.Path)
		case f.Mode.IsDir():
			err = errs.Except(root.Mkdir(f.Path, 0o700), fs.ErrExist)
		default:
			err = writeOver(root, f)
		}
		if err := errors.Join(err, root.Chown(f.Path, f.UID, f.GID), root.Chmod(f.Path, f.Mode)); err != nil {
			return err
		}
	}
	return nil
}

// writeOver writes a file without ever making it shorter.
func writeOver(root *os.Root, f container.HostFile) error {
	to, err := root.OpenFile(f.Path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = to.Write(f.Content)
	return errors.Join(err, to.Close())
}

// restorePod returns the hook that puts the content of podImage in place. If the pod's connections are relayed, the hook
// also drops its packets until the tree is released. After a restart of the worker, arrival.Sync lets them in instead.
func restorePod(r records.Record) hooks.Restore {
	c := *r.Place.Container
	var binds map[string]string
	return hooks.Restore{
		Name: hooks.Pod,
		Before: func(context.Context, *engine.RestoreRequest) (err error) {
			if binds, err = c.Binds(false); err != nil || !r.Spec.Relays() {
				return err
			}
			// The engine's own network lock is not enough: it ends when the restore of any of the pod's containers is aborted.
			return network.Silence(c.NetNS())
		},
		ImagesReady: func(req engine.RestoreRequest) error {
			var saved podState
			text, err := os.ReadFile(filepath.Join(files.Through(req.Images), podImage))
			if err == nil {
				err = json.Unmarshal(text, &saved)
			}
			for inside, all := range saved.Versions {
				if source := binds[inside]; mounts.Below(c.Pod.Dir, source) {
					err = errors.Join(err, writeVersions(source, all))
				}
			}
			return errs.WrapAs(errs.Failed, errors.Join(err, kube.AppendLog(c, saved.Log)), "put the rest of its pod in place")
		},
		BeforeCommit: func() error {
			if !r.Spec.Relays() {
				return nil
			}
			return network.LetIn(c.NetNS())
		},
	}
}
