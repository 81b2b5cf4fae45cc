package pids

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/host/mounts"
)

// marksCrash is the name of MongoDB's pid file, from whose content the server learns that it has to check its data.
const marksCrash = "mongod.lock"

// RemoveStale removes the pid files of a dead tree from the volumes on which its program is about to start afresh. Their
// numbers may be other processes' by now, and many servers then refuse to start. pids are those that the tree had. Below /run,
// which a boot would have emptied, any number counts, except in the directories inUse by processes that live on.
func RemoveStale(volumes []string, pids []int, inUse []string) error {
	root, err := unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	found, _ := search(volumes)
	for _, path := range found {
		pid, _, _ := file{Path: path}.read(root)
		isInUse := slices.ContainsFunc(inUse, func(dir string) bool { return mounts.Below(dir, path) })
		isStale := slices.Contains(pids, pid) || pid > 0 && strings.HasPrefix(path, "/run/") && !isInUse
		if isStale && filepath.Base(path) != marksCrash && !slices.Contains(volumes, path) {
			err = errors.Join(err, unlink(root, path))
		}
	}
	return err
}

// unlink removes a file below the directory root. Like open, it follows no link.
func unlink(root int, path string) error {
	dir, err := open(root, filepath.Dir(path), unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Unlinkat(int(dir.Fd()), filepath.Base(path), 0); err != nil && !errors.Is(err, unix.ENOENT) { // another member of its set may be faster
		return &os.PathError{Op: "remove", Path: path, Err: err}
	}
	return nil
}
