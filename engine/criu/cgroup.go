package criu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"drover/internal/linux/freezer"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// setFrozen freezes or thaws a cgroup through cgroup.freeze. After a freeze, no task of the group runs user code, even
// if some have not stopped yet (Documentation/admin-guide/cgroup-v2.rst).
func setFrozen(cgroup string, on bool) error {
	set := freezer.Release
	if on {
		set = freezer.Hold
	}
	if err := set(cgroup); err != nil {
		return fmt.Errorf("freeze cgroup: %w", err)
	}
	return nil
}

// sendKill sends SIGKILL to every process of a cgroup and its descendants. A missing cgroup is not an error.
func sendKill(cgroup string) error {
	f, err := os.OpenFile(filepath.Join(cgroup, "cgroup.kill"), os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString("1")
		f.Close()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && !isCgroup(cgroup):
		return nil
	case errors.Is(err, fs.ErrNotExist): // Linux before 5.14
		return fmt.Errorf("kill cgroup %s: this kernel has no cgroup.kill: %w", cgroup, err)
	case err != nil:
		return fmt.Errorf("kill cgroup: %w", err)
	}
	return nil
}

// kill ends every process of a cgroup and its descendants and waits until none is left.
func kill(ctx context.Context, cgroup string) error {
	if err := sendKill(cgroup); err != nil {
		return err
	}
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		b, err := os.ReadFile(filepath.Join(cgroup, "cgroup.events"))
		if errors.Is(err, fs.ErrNotExist) || bytes.Contains(b, []byte("populated 0")) {
			return nil
		}
		if wait.On(ctx, tick.C) != nil {
			return fmt.Errorf("wait for cgroup %s to empty: %w", cgroup, ctx.Err())
		}
	}
}

// moveHere moves a process out of a cgroup into this process's own.
func moveHere(pid int, from string) error {
	path, err := proc.Cgroup("self")
	if err != nil {
		return err
	}
	root := from // walk up to the root of the cgroup mount
	for isCgroup(filepath.Dir(root)) {
		root = filepath.Dir(root)
	}
	return moveInto(filepath.Join(root, path), pid)
}

func moveInto(cgroup string, pid int) error {
	return os.WriteFile(filepath.Join(cgroup, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0)
}

func isCgroup(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "cgroup.procs"))
	return err == nil
}
