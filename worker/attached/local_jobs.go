package attached

import (
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/jobs"
	"drover/worker/records"
)

// LocalUnitsAndJobs lists this host's enabled units and its jobs, except those that a package has brought or enabled. The
// units of users whose own systemd runs without a login are named USER/UNIT.
func (c *Controller) LocalUnitsAndJobs(ctx context.Context) (items []workerapi.LocalItem, err error) {
	if c == nil {
		return nil, nil
	}
	all := c.here.Store.All()
	for _, r := range all {
		err := c.change(r.Spec.Name, func(s *state) (err error) {
			if r := c.here.Store.Get(s.name); r.State == workload.Running && time.Now().After(s.nextSurvey) {
				_, err = c.refreshLocked(ctx, s, r)
			}
			return err
		})
		if err != nil {
			c.log.Warn("a service's new jobs count as unclaimed", "workload", r.Spec.Name, "error", err)
		}
	}
	found := jobs.Local()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, j := range found {
		item := workerapi.LocalItem{Kind: workerapi.LocalJob, Name: j.Name(), Sum: j.Sum()}
		if j.Unit != "" && !jobs.IsName(j.Unit) {
			item.Kind = workerapi.LocalUnit
		}
		items = append(items, claimed(item, c.ownersLocked(j, all)))
	}
	for _, u := range jobs.UserUnits() {
		name := u.User + "/" + path.Base(u.Link)
		item := workerapi.LocalItem{Kind: workerapi.LocalUnit, Name: name, Sum: jobs.Job{Unit: name}.Sum(), Fate: workerapi.Unclaimed}
		if u.IsJob() {
			item.Kind = workerapi.LocalJob
		}
		items = append(items, item)
	}
	return items, ctx.Err()
}

// ownersLocked returns the records of the workloads that a job or unit follows, or has followed away.
func (c *Controller) ownersLocked(j jobs.Candidate, all []records.Record) (owners []records.Record) {
	for _, r := range all {
		isOwnUnit := j.Unit != "" && (r.Service.UnitName() == j.Unit || r.Listed() && supervisor.Systemd(r.Spec.Find.Unit).Name == j.Unit)
		if isOwnUnit {
			owners = append(owners, r)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.all)) {
		if s := c.all[name]; !s.HandedBack && (j.GatedBy == name || slices.ContainsFunc(s.Jobs, j.Is)) {
			r := c.here.Store.Get(name)
			r.Spec.Name = name
			owners = append(owners, r)
		}
	}
	return owners
}

// claimed gives an item its fate.
func claimed(item workerapi.LocalItem, owners []records.Record) workerapi.LocalItem {
	hasLeft := func(r records.Record) bool { return !r.Listed() || r.Outlived || r.State == workload.Fenced }
	present := slices.DeleteFunc(slices.Clone(owners), hasLeft)
	switch {
	case len(present) > 0:
		item.Fate, owners = workerapi.Follows, present
		item.Why = "it follows " + owners[0].Spec.Name
	case len(owners) > 0:
		item.Fate = workerapi.Outdated
		item.Why = "it has followed " + owners[0].Spec.Name + " to another host"
	default:
		item.Fate = workerapi.Unclaimed
	}
	for _, r := range owners {
		item.Services = append(item.Services, r.Spec.Name)
	}
	return item
}
