package protection

import (
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/retention"
)

// earlier returns the time of the newest intact point that is of an earlier tree than chosen, or zero. The tree of chosen
// was started without that point's memory, and so may be empty. A point whose time was over by then does not count.
func earlier(w record.Workload, chosen api.Point, all []api.Point) time.Time {
	var last *api.Point
	for i, p := range all {
		continued := retention.SameTree(p.Time, p.Started, chosen.Started) && (p.Line == chosen.Line || p.Line == 0 || chosen.Line == 0)
		if !continued && p.Damage == "" && p.Compare(chosen.Point) < 0 && (last == nil || p.Compare(last.Point) > 0) {
			last = &all[i]
		}
	}
	if last == nil || !last.Until.IsZero() && last.Until.Before(chosen.Time) || last.Epoch < chosen.Epoch && restored(w, chosen) {
		return time.Time{}
	}
	return last.Time
}

// restored reports whether a point is of the tree that the workload's last recovery has restored with its memory.
func restored(w record.Workload, p api.Point) bool {
	r := w.Recovery.Stands()
	if r == nil || r.FilesOnly || p.Epoch < r.Epoch || p.Line > r.Epoch {
		return false
	}
	return w.Last == nil || !w.Last.At.After(r.Time) || w.Last.At.After(p.Time) // else another tree has followed it
}
