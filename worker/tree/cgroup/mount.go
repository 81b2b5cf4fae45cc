package cgroup

import (
	"io"
	"os"

	"github.com/moby/sys/mountinfo"

	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// Mount returns the directory where this host's cgroup v2 hierarchy is mounted, alone or beside cgroup v1.
func Mount() (string, error) {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return "", errs.New(errs.Failed, "find the cgroup v2 mount: %w", err)
	}
	defer f.Close()
	return mountIn(f)
}

// mountIn finds the cgroup v2 mount in a mountinfo file (proc_pid_mountinfo(5)).
func mountIn(info io.Reader) (string, error) {
	mounts, err := mountinfo.GetMountsFromReader(info, mountinfo.FSTypeFilter("cgroup2"))
	if err != nil {
		return "", errs.New(errs.Failed, "find the cgroup v2 mount: %w", err)
	}
	if len(mounts) == 0 {
		return "", errs.New(errs.Refused, "this host has no cgroup v2 mount").
			WithNext("mount one: mount -t cgroup2 none /sys/fs/cgroup")
	}
	return mounts[0].Mountpoint, nil
}

// Of returns a process's cgroup v2 path, relative to the mount point.
func Of(pid string) (string, error) {
	path, err := proc.Cgroup(pid)
	if err == nil && path == "" {
		err = errs.New(errs.Refused, "process %s is in no cgroup v2 group", pid)
	}
	return path, err
}
