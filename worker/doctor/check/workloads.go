package check

import (
	"net/netip"
	"path"
	"strings"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// Alive reports whether a workload in that state has a tree on its host.
func Alive(s workload.State) bool {
	return s != workload.Exited && s != workload.Lost
}

// PrefixOf returns the workload's address, if it has one.
func PrefixOf(s workload.Spec) (address netip.Prefix, ok bool) {
	address, err := netip.ParsePrefix(s.Address)
	return address, err == nil
}

// VolumeOf returns the innermost volume that contains a path of the tree.
func VolumeOf(spec workload.Spec, path string) (v workload.Volume, ok bool) {
	for _, each := range spec.Volumes {
		if (path == each.Inside || strings.HasPrefix(path, each.Inside+"/") || inFamily(each, path)) && len(each.Inside) > len(v.Inside) {
			v, ok = each, true
		}
	}
	return v, ok
}

// inFamily reports whether a file moves with a single-file volume in the same directory, as a rotated log does.
func inFamily(v workload.Volume, file string) bool {
	return v.Host == v.Inside && path.Dir(file) == path.Dir(v.Inside) && volumes.InFamily(v.Inside, file) && volumes.IsFile(v.Host)
}

// MountOf returns the innermost of the inventory's mount points that contains a file, or "".
func MountOf(inv workerapi.Inventory, file string) (path string) {
	for _, m := range inv.Mounts { // inner ones follow
		if mounts.Below(m, file) {
			path = m
		}
	}
	return path
}
