package manager

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/model/workload"
)

// This file has the paths by which the files startguard*.go keep a container from being started.

const (
	// docker writes the container's file "hostname" at each start, and fails if it cannot (BuildHostnameFile in
	// container/container_unix.go).
	dockerBlockName = "hostname"
	// podman removes the previous conmon's files at each start, and fails if it cannot (removeConmonFiles in
	// libpod/container_internal.go). Nobody opens this one by name.
	podmanBlockName = "winsz"

	// AsideSuffix is added to the name of a file while a directory takes its place to block starts.
	AsideSuffix = ".drover"
	// Retired is added to the name of a compose or Quadlet file on a host that its container has left, so that nobody starts
	// a second copy from the file.
	Retired = ".moved"
	// AwaySuffix names a directory beside a retired compose file. It has a file for each container that is away.
	AwaySuffix = Retired + ".away"
)

// BlockPath returns the path of a file that the manager needs for each start. A directory there blocks the starts.
func (c Container) BlockPath() string {
	if c.Manager == workload.Docker {
		return filepath.Join(c.Home, dockerBlockName)
	}
	return filepath.Join(c.Bundle, podmanBlockName)
}

// IsBlocked reports whether starts of a docker or podman container are blocked. It reads only files.
func (c Container) IsBlocked() bool {
	if c.Manager == workload.Docker {
		return IsDir(c.BlockPath())
	}
	notes, _ := os.ReadDir(c.BlockPath()) // podman removes an empty directory
	return len(notes) > 0
}

// MountSource returns the current path of a bind mount's source, which is renamed if a directory blocks starts in its
// place.
func (c Container) MountSource(source string) string {
	file := filepath.Join(c.Home, dockerBlockName)
	if c.NetworkOwner != "" {
		file = filepath.Join(filepath.Dir(c.Home), c.NetworkOwner, dockerBlockName)
	}
	switch {
	case source != file && source != file+AsideSuffix:
		return source
	case IsDir(file):
		return file + AsideSuffix
	}
	return file
}

// AwayNotes returns the files that exist while the container's compose files are retired for it. c may be nil.
func (c *Container) AwayNotes() (all []string) {
	if c == nil {
		return nil
	}
	for _, path := range c.Definitions {
		all = append(all, filepath.Join(path+AwaySuffix, c.Name))
	}
	return all
}

// MakeMountPoints makes empty files at these paths in dir.
func MakeMountPoints(dir string, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, path := range paths {
		err = errors.Join(err, root.MkdirAll(filepath.Dir(path), 0o755), root.WriteFile(path, nil, 0o600))
	}
	return err
}

// IsDir reports whether path is a directory. It follows no link.
func IsDir(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

// Exists reports whether anything may be at path: an error other than ENOENT counts as yes. It follows no link.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
