package driver

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"

	"drover/engine/inject"
	"drover/internal/linux/proc"
	"drover/worker/host/mounts"
	"drover/worker/tree/pids"
)

// This file reads the sandbox that systemd has made for a hardened service, from one of its processes.

// mark is a mount point in every mount namespace that systemd makes for a service.
const mark = "/run/systemd/incoming"

// PrivateDirs are the directories that PrivateTmp= gives a service for itself.
var PrivateDirs = []string{"/tmp", "/var/tmp"}

// Sandbox is what a process sees. The zero value is that of one without a sandbox.
type Sandbox struct {
	pid   int
	table mounts.Table
}

// SandboxOf returns the sandbox of a process.
func SandboxOf(pid int) Sandbox {
	if theirs := proc.Namespace(pid, "mnt"); theirs == "" || theirs == proc.Namespace(proc.ThisThread, "mnt") {
		return Sandbox{}
	}
	table, _ := mounts.Of(strconv.Itoa(pid)) // it may have ended
	if !slices.ContainsFunc(table, func(m *mountinfo.Info) bool { return m.Mountpoint == mark }) {
		return Sandbox{}
	}
	return Sandbox{pid, table}
}

// FitsPlaceholder reports whether a tree with these processes can be restored into a sandbox that another host's systemd makes.
func (s Sandbox) FitsPlaceholder(members []int) bool {
	shares := func(kind string) bool { return proc.Namespace(s.pid, kind) == proc.Namespace(proc.ThisThread, kind) }
	return s.pid != 0 && inject.Supported && shares("net") && (shares("pid") || pids.HasNamespace(s.pid)) && s.isHosts("/") &&
		proc.InNamespace(members, "mnt", proc.Namespace(s.pid, "mnt")) && !slices.ContainsFunc(s.table, s.losesFiles)
}

// isHosts reports whether a path leads to the same file as on the host.
func (s Sandbox) isHosts(path string) bool {
	theirs, err1 := os.Stat(s.Reach(path))
	ours, err2 := os.Stat(path)
	return err1 == nil && err2 == nil && os.SameFile(theirs, ours)
}

// losesFiles reports whether a mount is a writable tmpfs of the service's own, whose files nothing would carry.
func (s Sandbox) losesFiles(m *mountinfo.Info) bool {
	top, _ := s.table.At(m.Mountpoint)
	return m.FSType == "tmpfs" && top == m && writable(m) && m.Root == "/" && !slices.Contains(PrivateDirs, m.Mountpoint) && !s.isHosts(m.Mountpoint)
}

func writable(m *mountinfo.Info) bool {
	return !slices.Contains(strings.Split(m.Options+","+m.VFSOptions, ","), "ro")
}

// Reach translates a path in the sandbox to a path by which the worker can open the same file.
func (s Sandbox) Reach(path string) string { return proc.Path(s.pid, "root") + path }

// HasOwn reports whether dir, which is one of PrivateDirs, is a writable mount that the service does not share with the
// host.
func (s Sandbox) HasOwn(dir string) bool {
	m, ok := s.table.At(dir)
	return ok && m.Mountpoint == dir && writable(m) && !s.isHosts(dir)
}

// Carries reports whether a path is in a directory of the service's own.
func (s Sandbox) Carries(path string) bool {
	return slices.ContainsFunc(PrivateDirs, func(dir string) bool { return mounts.Below(dir, path) && s.HasOwn(dir) })
}

// MayWrite reports whether a file can be made at a path, on the mount with that id.
func (s Sandbox) MayWrite(path string, mount int) bool {
	m, ok := s.table.At(path)
	return ok && m.ID == mount && writable(m)
}
