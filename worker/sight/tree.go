package sight

import (
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"

	"drover/engine"
	"drover/internal/workload"
	"drover/worker/mounts"
)

// Of lists the paths of the mounts that a tree shares with its host. pid is the tree's first process.
func Of(s workload.Spec, pid int) (paths []string, err error) {
	if !s.SeesMounts() {
		return nil, nil
	}
	tree, err := mounts.Of(strconv.Itoa(pid))
	if err != nil {
		return nil, err
	}
	host, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	return Common(s, tree, host), nil
}

// Common lists the tree's mounts that show what the host has at the same path. An in-memory file system that the host
// has since unmounted counts as the tree's own, because only the tree still has it.
func Common(s workload.Spec, tree, host mounts.Table) (paths []string) {
	known := map[device]bool{}
	var rest []*mountinfo.Info
	for _, m := range tree {
		if m.Mountpoint == "/" || mounts.Below("/dev", m.Mountpoint) || slices.Contains(unseen, m.FSType) || isVolume(s, m.Mountpoint) {
			known[deviceOf(m)] = true
			continue
		}
		at, ok := host.Place(m.Mountpoint)
		if ok && at == (mounts.Place{Device: strconv.Itoa(m.Major) + ":" + strconv.Itoa(m.Minor), Path: m.Root}) {
			paths = append(paths, m.Mountpoint)
			known[deviceOf(m)] = true
		} else if m.FSType != "tmpfs" && m.FSType != "overlay" && !strings.HasPrefix(m.FSType, "fuse") { // which a tree can mount itself
			rest = append(rest, m)
		}
	}
	for _, m := range rest {
		if !known[deviceOf(m)] { // else it is a bind mount of the tree's, which CRIU makes anew
			paths = append(paths, m.Mountpoint)
		}
	}
	return paths
}

func isVolume(s workload.Spec, path string) bool {
	return slices.ContainsFunc(s.Named(), func(v workload.Volume) bool { return v.Inside == path })
}

type device struct{ major, minor int }

func deviceOf(m *mountinfo.Info) device { return device{m.Major, m.Minor} }

// External returns the dump options that mark these mounts as the host's.
func External(paths []string) (all []string) {
	for _, path := range paths {
		all = append(all, "mnt["+path+"]:"+engine.SamePath+path)
	}
	return all
}
