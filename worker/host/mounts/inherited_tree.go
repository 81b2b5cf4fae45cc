package mounts

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"

	"drover/engine"
	"drover/internal/model/workload"
)

// HostMountsOf lists the paths of the mounts that a tree shares with its host. pid is the tree's first process.
func HostMountsOf(s workload.Spec, pid int) (paths []string, err error) {
	if !s.SeesMounts() {
		return nil, nil
	}
	tree, err := Of(strconv.Itoa(pid))
	if err != nil {
		return nil, err
	}
	host, err := Own()
	if err != nil {
		return nil, err
	}
	return CommonHostMounts(s, tree, host), nil
}

// CommonHostMounts lists the tree's mounts that show what the host has at the same path. An in-memory file system that the host
// has since unmounted counts as the tree's own, because only the tree still has it.
func CommonHostMounts(s workload.Spec, tree, host Table) (paths []string) {
	known := map[device]bool{}
	var rest []*mountinfo.Info
	volumes := slices.DeleteFunc(slices.Clone(tree), func(m *mountinfo.Info) bool { return !isVolume(s, m.Mountpoint) })
	for _, m := range tree {
		if m.Mountpoint == "/" || Below("/dev", m.Mountpoint) || slices.Contains(hiddenTypes, m.FSType) || isVolume(s, m.Mountpoint) {
			known[deviceOf(m)] = true
			continue
		}
		if slices.ContainsFunc(volumes, func(v *mountinfo.Info) bool { return holds(v, m) }) {
			continue // a bind mount of the tree's, though the host may show the same at that path
		}
		at, ok := host.Place(m.Mountpoint)
		if ok && at == (Place{Device: strconv.Itoa(m.Major) + ":" + strconv.Itoa(m.Minor), Path: m.Root}) {
			paths = append(paths, m.Mountpoint)
			known[deviceOf(m)] = true
		} else if m.FSType != "tmpfs" && m.FSType != "overlay" && !strings.HasPrefix(m.FSType, "fuse") { // a tree can mount these types itself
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

// holds reports whether a mount lies in a volume and shows a part of it.
func holds(volume, m *mountinfo.Info) bool {
	return Below(volume.Mountpoint, m.Mountpoint) && deviceOf(m) == deviceOf(volume) && Below(volume.Root, m.Root)
}

// Restricted lists where a tree has a directory or file mounted on itself, with restrictions that it would otherwise
// lack. The images keep such a mount even if nothing in it is in use.
func Restricted(tree Table) (paths []string) {
	byID := map[int]*mountinfo.Info{}
	for _, m := range tree {
		byID[m.ID] = m
	}
	for _, m := range tree {
		p := byID[m.Parent]
		if p == nil || deviceOf(p) != deviceOf(m) || m.Root != path.Join(p.Root, strings.TrimPrefix(m.Mountpoint, p.Mountpoint)) {
			continue
		}
		has, had := strings.Split(m.Options, ","), strings.Split(p.Options, ",")
		if slices.ContainsFunc([]string{"ro", "nosuid", "nodev", "noexec"}, func(o string) bool { return slices.Contains(has, o) && !slices.Contains(had, o) }) {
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

// ExternalHostMounts returns the dump options that mark these mounts as the host's.
func ExternalHostMounts(paths []string) (all []string) {
	for _, path := range paths {
		all = append(all, "mnt["+path+"]:"+engine.SamePath+path)
	}
	return all
}
