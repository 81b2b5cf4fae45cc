package container

import (
	"slices"

	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
	"drover/worker/records"
)

// shareVolumes lets c, the incoming container of r, count the named volumes as made that another member has made earlier
// in the same move. Whichever leaves last then removes them.
func shareVolumes(c *manager.Container, r records.Record, others []records.Record) {
	for _, other := range others {
		ours, theirs := r.Place.CommonVolumes, other.Place.CommonVolumes
		if ours == nil || theirs == nil || ours.Set != theirs.Set || other.Place.Container == nil {
			continue
		}
		for _, dir := range r.Spec.NamedVolumes() {
			if name := workload.VolumeName(dir); slices.Contains(other.Place.Container.Made, name) && !slices.Contains(c.Made, name) {
				c.Made = append(c.Made, name)
			}
		}
	}
}
