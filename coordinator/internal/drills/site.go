package drills

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
)

// nameGroups gives the results of a site's drill their groups.
func (d *drill) nameGroups() {
	i := 0
	for _, g := range d.req.Groups {
		for range g.Workloads {
			d.now.Results[i].Group = g.Name
			i++
		}
	}
}

// runGroups drills the groups of a site in order, as a recovery of it would go.
func (d *drill) runGroups(ctx context.Context, workloads []record.Workload) {
	first, stopped := 0, ""
	for _, g := range d.req.Groups {
		end := first + len(g.Workloads)
		if stopped == "" && ctx.Err() == nil {
			d.together(ctx, first, workloads[first:end], &g)
			if g.OnFailure != api.GroupContinue && d.failed(first, end) {
				stopped = g.Name
			}
			first = end
			continue
		}
		for ; first < end; first++ {
			r := d.result(first)
			r.State = api.DrillInterrupted
			if ctx.Err() == nil {
				r.State, r.Error = api.DrillSkipped, "a recovery would have stopped after group "+stopped
			}
			d.say(first, r)
		}
	}
}

// failed says whether one of the results from first to end did not pass.
func (d *drill) failed(first, end int) bool {
	for ; first < end; first++ {
		if s := d.result(first).State; s != api.DrillPassed && s != api.DrillSkipped {
			return true
		}
	}
	return false
}
