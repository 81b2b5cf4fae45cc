package volumes

import (
	"cmp"
	"path/filepath"
	"slices"

	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

// Meets reports whether renaming or removing a host directory would affect a workload: one of its volumes overlaps dir
// under any name, or has its mount point there. table is the host's mount table.
func Meets(table mounts.Table, s workload.Spec, dir string) bool {
	dir = mounts.Resolve(dir)
	at, known := table.Place(dir)
	return slices.ContainsFunc(s.Volumes, func(v workload.Volume) bool {
		other := mounts.Resolve(v.Host)
		place, ok := table.Place(other)
		return mounts.Below(dir, other) || mounts.Below(other, dir) || known && ok && at.Overlaps(place) ||
			mounts.Below(dir, filepath.Join(cmp.Or(s.Rootfs, "/"), v.Inside))
	})
}
