package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// preparePodman lets podman, if the host has it, run containers as it would on a real host. It works in the new root.
func preparePodman(p plan) error {
	if _, err := os.Stat("usr/bin/podman"); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := bindDisk(p, "containers"); err != nil {
		return err
	}
	// It limits a container's processes by default, and fails where the machine has no cgroup controller for that.
	controllers, err := os.ReadFile("sys/fs/cgroup/cgroup.controllers")
	if err != nil || strings.Contains(string(controllers), "pids") {
		return err
	}
	const settings = "etc/containers/containers.conf.d"
	if err := os.MkdirAll(settings, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(settings, "testbed.conf"), []byte("[containers]\npids_limit = 0\n"), 0o644)
}
