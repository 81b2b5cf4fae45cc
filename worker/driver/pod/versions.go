package pod

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/pod/kube"
	"drover/worker/host/mounts"
)

// The kubelet keeps the files of a ConfigMap or a Secret in a directory that is named by the time, behind the link ..data.
// For a change it writes another, replaces the link and removes the old one (pkg/volume/util/atomic_writer.go).
//
// A tree may use or watch the source's directory. If the replacement's has the same files, it gets that name, and the
// kubelet goes on from there. Otherwise the source's is put beside it, and removed once the tree runs, as in a change.

// currentLink leads to the current version of a volume.
const currentLink = "..data"

// outdatedFile lists the versions that are to be removed once the tree runs. It is in Container.Home.
const outdatedFile = "outdated.json"

// versionsMu is locked while drover changes a volume, which several containers may have.
var versionsMu sync.Mutex

// versionPrefix begins the name of the directory that has one version of a volume's files.
const versionPrefix = "..2"

// openVersions returns podState.Versions for the volumes in which the processes have something open, or may watch something.
// It fills current in as podState.Current.
func openVersions(c manager.Container, pids []int, current map[string]string) (map[string][]manager.HostFile, error) {
	var used []string
	watches := false
	note := func(path string) {
		if watches = watches || path == "anon_inode:inotify"; strings.Contains(path, "/"+versionPrefix) {
			used = append(used, path)
		}
	}
	for d := range bpf.NotConnections(pids...) {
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
	all := map[string][]manager.HostFile{}
	for inside, source := range binds {
		if !kube.HasVersions(c, source) {
			continue
		}
		current[inside] = currentVersion(source)
		versions, _ := os.ReadDir(source) // the pod may have ended
		for _, v := range versions {
			isOpen := func(path string) bool { return strings.Contains(path, "/"+v.Name()) }
			if isVersion(v.Name()) && (watches || slices.ContainsFunc(used, isOpen)) {
				read, failed := readVersion(source, v.Name())
				all[inside], err = append(all[inside], read...), errors.Join(err, errs.Except(failed, fs.ErrNotExist))
			}
		}
	}
	return all, err
}

// readVersion reads a directory of a volume. The paths are relative to the volume.
func readVersion(volume, name string) (all []manager.HostFile, err error) {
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
		f := manager.HostFile{Path: path, Mode: info.Mode(), UID: int(owner.Uid), GID: int(owner.Gid)}
		if !d.IsDir() {
			f.Content, err = root.ReadFile(path)
		}
		all = append(all, f)
		return err
	})
	return all, err
}

// writeVersions adds files to a volume. It leaves a version alone that is there: another container may watch it by now.
func writeVersions(volume string, all []manager.HostFile) error {
	root, err := os.OpenRoot(volume)
	if err != nil {
		return err
	}
	defer root.Close()
	there := false
	for _, f := range all {
		if isVersion(f.Path) {
			there = manager.Exists(filepath.Join(volume, f.Path))
		}
		switch {
		case there:
			continue
		case !strings.HasPrefix(f.Path, versionPrefix):
			return errs.New(errs.Invalid, "%q is no file of a volume", f.Path)
		case f.Mode.IsDir():
			err = root.Mkdir(f.Path, 0o700)
		default:
			err = root.WriteFile(f.Path, f.Content, 0o600)
		}
		if err := errors.Join(err, root.Chown(f.Path, f.UID, f.GID), root.Chmod(f.Path, f.Mode)); err != nil {
			return err
		}
	}
	return nil
}

// currentVersion returns the name of a volume's current version, or "".
func currentVersion(volume string) string {
	name, _ := os.Readlink(filepath.Join(volume, currentLink)) // other kinds of volume have none
	return name
}

// placeVersions gives the replacement's volumes the versions that the tree needs. binds are those of c.
func placeVersions(c manager.Container, binds map[string]string, saved podState) (err error) {
	versionsMu.Lock()
	defer versionsMu.Unlock()
	var outdated []string
	for inside, all := range saved.Versions {
		volume := binds[inside]
		if !kube.HasVersions(c, volume) {
			continue
		}
		err = errors.Join(err, renameIfSame(volume, saved.Current[inside], all), writeVersions(volume, all))
		for _, f := range all {
			if isVersion(f.Path) {
				outdated = append(outdated, filepath.Join(volume, f.Path))
			}
		}
	}
	if err != nil || len(outdated) == 0 {
		return err
	}
	text, err := json.Marshal(outdated)
	return errors.Join(err, os.WriteFile(filepath.Join(c.Home, outdatedFile), text, 0o600))
}

func isVersion(name string) bool {
	return strings.HasPrefix(name, versionPrefix) && !strings.Contains(name, "/")
}

// renameIfSame gives a volume's current version another name, if it has the same files as the version of that name in all.
func renameIfSame(volume, name string, all []manager.HostFile) error {
	own := currentVersion(volume)
	if !isVersion(name) || !isVersion(own) || manager.Exists(filepath.Join(volume, name)) {
		return nil
	}
	theirs := slices.DeleteFunc(slices.Clone(all), func(f manager.HostFile) bool { return !mounts.Below(name, f.Path) })
	ours, err := readVersion(volume, own)
	if err != nil || !slices.EqualFunc(ours, theirs, func(a, b manager.HostFile) bool {
		return a.Path[len(own):] == b.Path[len(name):] && a.Mode == b.Mode && bytes.Equal(a.Content, b.Content)
	}) {
		return errs.Except(err, fs.ErrNotExist) // the kubelet is changing it
	}
	if err := os.Rename(filepath.Join(volume, own), filepath.Join(volume, name)); err != nil {
		return errs.Except(err, fs.ErrNotExist)
	}
	return relink(volume, own, name)
}

// relink replaces currentLink by one that leads to next, unless the kubelet has just changed it from was.
func relink(volume, was, next string) error {
	spare := filepath.Join(volume, currentLink+"_drover")
	exchange := func() error {
		return unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, filepath.Join(volume, currentLink), unix.RENAME_EXCHANGE)
	}
	_ = os.Remove(spare) // only a worker that has died leaves one
	if err := os.Symlink(next, spare); err != nil {
		return err
	}
	defer os.Remove(spare)
	err := exchange()
	if found, _ := os.Readlink(spare); err == nil && found != was {
		return exchange()
	}
	return err
}

// dropOutdated removes the versions that placeVersions has brought and that are not current. That wakes the watchers of
// their files, and a new link wakes those of the volume.
func dropOutdated(c manager.Container) error {
	versionsMu.Lock()
	defer versionsMu.Unlock()
	var all []string
	text, err := os.ReadFile(filepath.Join(c.Home, outdatedFile))
	if err != nil {
		return errs.Except(err, fs.ErrNotExist)
	}
	err = json.Unmarshal(text, &all)
	for _, dir := range all {
		volume, name := filepath.Split(dir)
		if now := currentVersion(volume); now != "" && now != name && manager.Exists(dir) {
			err = errors.Join(err, relink(volume, now, now), os.RemoveAll(dir))
		}
	}
	return err
}
