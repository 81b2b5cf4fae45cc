package attached

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/jobs"
	"drover/worker/records"
	"drover/worker/resources"
)

// RearmJob gives this host the jobs of a workload that has left, if the unit is one of them. Its old data returns to its
// paths, and a compose project gets its compose files back. Without confirm it only reports. out.Workload is "" if the unit is behind no closed gate.
func (c *Controller) RearmJob(ctx context.Context, unit string, confirm bool) (out workerapi.Disarmed, err error) {
	if c == nil || unit == "" {
		return out, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var holders []string
	for _, name := range slices.Sorted(maps.Keys(c.all)) {
		s := c.all[name]
		if s.Gated && !jobs.Gate(name).IsOpen() && slices.ContainsFunc(s.Jobs, func(j jobs.Job) bool { return j.Unit == unit }) {
			holders = append(holders, name)
		}
	}
	if len(holders) == 0 {
		return out, nil
	}
	out = workerapi.Disarmed{Unit: unit, Workload: holders[0]}
	members := c.withTheirProjects(holders)
	for _, r := range members {
		if r.State != records.Gone {
			return out, errs.New(errs.Conflict, "%s belongs to service %s on this host", unit, r.Spec.Name).WithNext("drover show %s", r.Spec.Name)
		}
		if r.Spec.Name != out.Workload {
			out.With = append(out.With, r.Spec.Name)
		}
	}
	if !confirm {
		return out, nil
	}
	for _, r := range members {
		if err := resources.OutdatedOn(c.here).PutBack(r.Spec.Name, r.OldData); err != nil {
			return out, err
		}
	}
	for _, r := range members {
		if err := manager.DropNotes(r.AllAwayNotes()); err != nil {
			return out, errs.New(errs.Failed, "bring back the compose files of %s: %w", r.Spec.Name, err)
		}
	}
	for _, name := range append([]string{out.Workload}, out.With...) {
		if s := c.all[name]; s != nil {
			for i := range s.Jobs {
				s.Jobs[i].Active = false // the project does not run here
			}
			s.HandedBack = true
			err = cmp.Or(err, c.reconcileLocked(ctx, s), c.saveLocked(s))
		}
	}
	out.Rearmed = err == nil
	return out, err
}

// withTheirProjects returns the records of the named workloads, and of those that have a compose file in common with them.
func (c *Controller) withTheirProjects(names []string) (all []records.Record) {
	dirs := map[string]bool{}
	for _, name := range names {
		for _, note := range c.here.Store.Get(name).AllAwayNotes() {
			dirs[filepath.Dir(note)] = true
		}
	}
	for _, r := range c.here.Store.All() {
		if slices.Contains(names, r.Spec.Name) || slices.ContainsFunc(r.AllAwayNotes(), func(note string) bool { return dirs[filepath.Dir(note)] }) {
			all = append(all, r)
		}
	}
	return all
}
