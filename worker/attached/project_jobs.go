package attached

import (
	"context"
	"slices"

	"drover/worker/driver/container/compose"
	"drover/worker/driver/supervisor"
	"drover/worker/jobs"
	"drover/worker/records"
)

// A job of a compose project follows one member: the first that finds it while all running containers are workloads. When
// that member ends, another takes it over.

// ProjectUnit returns the unit that starts a project, or the zero Job, and whether its gate lets it start.
func (c *Controller) ProjectUnit(name string) (_ jobs.Job, mayStart bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.here.Store.Members(name) {
		if s := c.all[r.Spec.Name]; s != nil {
			if i := slices.IndexFunc(s.Jobs, jobs.Job.RunsProject); i >= 0 {
				return s.Jobs[i], !s.Gated || jobs.Gate(s.name).IsOpen()
			}
		}
	}
	return jobs.Job{}, false
}

// surveyProjectLocked adds the jobs of r's project to v, and returns the rest of all.
func (c *Controller) surveyProjectLocked(
	ctx context.Context, units supervisor.Units, s *state, r records.Record, v *survey, all []jobs.Candidate,
) (rest []jobs.Candidate, err error) {
	own, _ := r.Place.Project()
	if own.Project == "" {
		return all, nil
	}
	attach, _ := r.Spec.JobNames()
	services, err := jobs.ProjectUnits(ctx, units, slices.Concat(attach, jobs.Names(s.Jobs)))
	if err != nil {
		return nil, err
	}
	unadopted, leave, err := c.membersOf(ctx, own.Project)
	for _, j := range slices.Concat(all, services) {
		tie, why := j.ProjectTie(own)
		if tie == jobs.None && !j.RunsProject() {
			rest = append(rest, j)
			continue
		}
		j.Project = own.Project
		known, owner := slices.IndexFunc(s.Jobs, j.Is), c.otherOwnerLocked(s, j)
		switch {
		case j.Fit(leave) > j.Fit(attach), j.Idle && (known < 0 || !s.Jobs[known].Off), owner != "" && known < 0:
		case j.CanFollow() && j.Fit(attach) > 0:
			v.follow = append(v.follow, foundJob{Candidate: j, why: "it is attached"})
		case j.CanFollow() && tie == jobs.Clear && (known >= 0 || len(unadopted) == 0):
			v.follow = append(v.follow, foundJob{Candidate: j, why: why})
		case tie != jobs.None:
			v.stay = append(v.stay, foundJob{Candidate: j, why: why, rival: some(unadopted)})
		}
	}
	return rest, err
}

// membersOf returns the running containers of a project that are no workloads, and the jobs that any member leaves behind.
func (c *Controller) membersOf(ctx context.Context, name string) (unadopted, leave []string, err error) {
	adopted := map[string]bool{}
	for _, r := range c.here.Store.Members(name) {
		_, container := r.Place.Project()
		_, staying := r.Spec.JobNames()
		adopted[container], leave = true, append(leave, staying...)
	}
	all, err := compose.List(ctx)
	for _, one := range all.Of(name) {
		if one.Runs() && !adopted[one.Name] {
			unadopted = append(unadopted, one.Name)
		}
	}
	return unadopted, leave, err
}

// inheritLocked gives a running member the project's jobs that an ended member has.
func (c *Controller) inheritLocked(ctx context.Context, s *state, r records.Record) error {
	for _, m := range c.here.Store.Members(r.ProjectName()) {
		other := c.all[m.Spec.Name]
		if other == nil || other == s || s.Arrival != nil || !r.Alive() || !m.HasEnded() || m.End.Restarts() || m.Stopping == records.Relinquished {
			continue
		}
		taken := slices.DeleteFunc(slices.Clone(other.Jobs), func(j jobs.Job) bool { return j.Project == "" })
		if len(taken) == 0 {
			continue
		}
		isTaken := func(j jobs.Job) bool { return slices.ContainsFunc(taken, j.Is) }
		s.Jobs, s.Gated = append(slices.DeleteFunc(s.Jobs, isTaken), taken...), s.Gated || other.Gated
		err := c.saveLocked(s)
		if err == nil && s.Gated {
			_, err = jobs.Gate(s.name).Put(ctx, taken)
		}
		if other.Jobs = slices.DeleteFunc(other.Jobs, isTaken); err != nil {
			return err
		}
	}
	return nil
}
