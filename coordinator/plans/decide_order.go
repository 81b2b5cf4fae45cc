package plans

import (
	"slices"
	"time"

	"drover/coordinator/api"
)

const (
	// shortCopy is the time of a few cut-overs.
	shortCopy = time.Second
	// shortAtOnce is how many short moves a link takes however busy it is.
	shortAtOnce = 2
)

// short says whether a workload's copy is hardly longer than its cut-over. Cut-overs are made one at a time, so a drain
// that left all short moves for its end would leave the link idle then.
func (d *decision) short(w *api.Workload) bool {
	return d.plan.Spec.ByLinks && sending(w.Status.RSS+d.s.Files[w.Name], d.speedFrom(w.Owner)) < shortCopy
}

// order returns the indexes of the items in the order in which they are looked at. A drain has the longest first, and
// takes the short ones from the other end.
func (d *decision) order() []int {
	var long, short []int
	for i := range d.plan.Items {
		if item := &d.plan.Items[i]; item.State == waiting && d.isDrain() && d.short(d.workload(item.Workload)) {
			short = append(short, i)
		} else {
			long = append(long, i)
		}
	}
	slices.Reverse(short)
	return append(long, short...)
}
