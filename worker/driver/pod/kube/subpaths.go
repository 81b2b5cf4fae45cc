package kube

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/worker/driver/container/manager"
)

// A subPath of a ConfigMap or a Secret keeps the content that it had at the container's start: an edit deletes the file
// below the mount. The replacement's mount has the newest content, so the restored tree gets a copy of the old file
// instead. That is in the container's bundle, which is in memory, and goes when the container ends.

// subPathsFile is the file of a pod's Records that has those copies, each with its mount's destination as the path.
const subPathsFile = "subpaths"

// subPath is a container's mount of a part of a volume that the kubelet writes.
type subPath struct {
	mount  *manager.Mount
	copy   string // where a copy of it is, if the tree has come with one
	file   string // what the tree has mounted: copy, or the mount's source
	edited bool   // the volume may have other content by now
	// perPod says that the volume may have a token or the pod's name, which the replacement has anew.
	perPod bool
}

// subPathsOf returns those among the mounts of cfg, which is c's.
func subPathsOf(c manager.Container, cfg manager.Config) (all []subPath) {
	for i, m := range cfg.Mounts {
		rest, is := strings.CutPrefix(m.Source, filepath.Join(c.Pod.Dir, subPaths)+"/")
		volume, _, _ := strings.Cut(rest, "/")
		isOf := func(plugin string) bool {
			return is && manager.IsDir(filepath.Join(c.Pod.Dir, "volumes", plugin, volume))
		}
		s := subPath{mount: &cfg.Mounts[i], file: m.Source, perPod: isOf(projections) || isOf(downwardAPI)}
		if !s.perPod && !isOf(configMaps) && !isOf(secrets) {
			continue
		}
		var st unix.Stat_t
		s.edited = unix.Stat(m.Source, &st) == nil && st.Nlink == 0
		if s.copy = filepath.Join(c.Bundle, "drover-subpaths", filepath.Base(rest)); manager.Exists(s.copy) {
			s.file, s.edited = s.copy, true
		}
		all = append(all, s)
	}
	return all
}

// EditedSubPaths returns the mount points at which a running container may have an earlier version of a volume's file.
func EditedSubPaths(c manager.Container, cfg manager.Config) (points []string) {
	for _, s := range subPathsOf(c, cfg) {
		if s.edited {
			points = append(points, c.Resolve(s.mount.Destination))
		}
	}
	return points
}

// exportSubPaths returns the content of subPathsFile. It also has files that are not edited here, because the target's
// kubelet may know of an edit first. An edit leaves a directory empty.
func exportSubPaths(c manager.Container) ([]byte, error) {
	cfg, err := c.Config()
	if err != nil {
		return nil, err
	}
	var all []manager.HostFile
	for _, s := range subPathsOf(c, cfg) {
		info, err := os.Stat(s.file)
		if err != nil {
			return nil, err
		}
		if !s.edited && (s.perPod || info.IsDir()) {
			continue
		}
		owner := info.Sys().(*syscall.Stat_t)
		f := manager.HostFile{Path: s.mount.Destination, Mode: info.Mode(), UID: int(owner.Uid), GID: int(owner.Gid), Modified: info.ModTime()}
		if info.Mode().IsRegular() {
			if f.Content, err = os.ReadFile(s.file); err != nil {
				return nil, err
			}
		}
		all = append(all, f)
	}
	return json.Marshal(all)
}

// importSubPaths writes the copies, and makes them the sources of their mounts in cfg.
func importSubPaths(c manager.Container, cfg manager.Config, exported []byte) error {
	var all []manager.HostFile
	err := json.Unmarshal(exported, &all)
	for _, s := range subPathsOf(c, cfg) {
		if i := slices.IndexFunc(all, func(f manager.HostFile) bool { return f.Path == s.mount.Destination }); i >= 0 {
			s.mount.Source, err = s.copy, errors.Join(err, writeCopy(s.copy, all[i]))
		}
	}
	return err
}

func writeCopy(path string, f manager.HostFile) (err error) {
	if f.Mode.IsDir() {
		err = os.MkdirAll(path, 0o700)
	} else {
		err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, f.Content, 0o600))
	}
	return errors.Join(err, os.Chown(path, f.UID, f.GID), os.Chmod(path, f.Mode), os.Chtimes(path, f.Modified, f.Modified))
}

// HasVersions reports whether dir is a volume of c's pod that the kubelet writes, such as a ConfigMap. Any other volume
// may have a program's copy of one, which looks the same.
func HasVersions(c manager.Container, dir string) bool {
	return slices.ContainsFunc([]string{configMaps, secrets, projections, downwardAPI}, func(plugin string) bool {
		return filepath.Dir(dir) == filepath.Join(c.Pod.Dir, "volumes", plugin)
	})
}
