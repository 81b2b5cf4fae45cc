package attached

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/worker/driver/supervisor"
	"drover/worker/jobs"
	"drover/worker/records"
)

// survey is what a workload has on this host now.
type survey struct {
	service
	follow, stay []foundJob
	// unknown are the jobs that the spec attaches, and that are not here or cannot follow.
	unknown []string
}

// foundJob is a job with the reason why it is taken for a workload's.
type foundJob struct {
	jobs.Candidate
	why string
	// owner is the other workload that it follows, or "".
	owner string
	// rival is another service to which it clearly belongs, or "".
	rival string
}

// surveyLocked searches for the jobs of r's workload.
func (c *Controller) surveyLocked(ctx context.Context, s *state, r records.Record) (v survey, err error) {
	if r.Spec.Traits().Transient {
		return v, nil
	}
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return v, err
	}
	defer units.Close()
	if v.service, err = c.describe(ctx, units, r); err != nil {
		return v, err
	}
	v.Ports = s.ports
	attach, leave := r.Spec.JobNames()
	all, err := jobs.Survey(ctx, units, slices.Concat(v.triggers, attach, jobs.Names(s.Jobs)))
	if err == nil {
		all, err = c.surveyProjectLocked(ctx, units, s, r, &v, all)
	}
	if err != nil {
		return v, err
	}
	others := sync.OnceValues(func() ([]service, error) { return c.others(ctx, units, v.Name, v.Unit) })
	for _, j := range all {
		tie, why := j.TieTo(v.Service)
		found, known := foundJob{Candidate: j, why: why, owner: c.otherOwnerLocked(s, j)}, slices.IndexFunc(s.Jobs, j.Is)
		if found.StartsWorkload = tie == jobs.Starts; found.StartsWorkload {
			found.Program.IsJob = false
		}
		switch {
		case j.Fit(leave) > j.Fit(attach), j.Idle && (known < 0 || !s.Jobs[known].Off):
			continue
		case found.owner == "" && !j.CanFollow() && slices.ContainsFunc(attach, j.IsNamed):
			tie, found.why = jobs.Related, "it is attached"
		case found.owner != "" || !j.CanFollow():
			tie = min(tie, jobs.Related)
		case slices.ContainsFunc(attach, j.IsNamed):
			tie, found.why = jobs.Clear, "it is attached"
		case known >= 0 || j.GatedBy != "":
			tie, found.why = jobs.Clear, cmp.Or(why, "it has followed it before")
		case !r.Spec.FindVolumes:
			tie = min(tie, jobs.Related)
		case tie != jobs.None && tie != jobs.Starts:
			rivals, err := others()
			if err != nil {
				return v, err
			}
			tie = found.weigh(tie, rivals)
		}
		if tie >= jobs.Uses {
			v.follow = append(v.follow, found)
		} else if tie == jobs.Related {
			v.stay = append(v.stay, found)
		}
	}
	v.unknown = slices.DeleteFunc(attach, func(name string) bool {
		return slices.ContainsFunc(v.follow, func(j foundJob) bool { return j.IsNamed(name) })
	})
	return v, nil
}

// weigh returns how closely j belongs to a workload, given its tie to that and the host's other services.
func (j *foundJob) weigh(tie jobs.Tie, rivals []service) jobs.Tie {
	i := slices.IndexFunc(rivals, func(o service) bool { theirs, _ := j.TieTo(o.Service); return theirs >= jobs.Clear })
	switch {
	case i < 0 && tie == jobs.Uses: // the workloads that it uses move together, and other services would stay
		i = slices.IndexFunc(rivals, func(o service) bool { theirs, _ := j.TieTo(o.Service); return theirs == jobs.Uses && !o.isWorkload })
		if i < 0 {
			return tie
		}
		j.why += ", because it uses " + rivals[i].Name + " too"
	case i < 0:
		return tie
	case tie == jobs.Clear:
		j.why += ", because it may belong to " + rivals[i].Name
	case rivals[i].wouldTake(j.Candidate): // it has not searched for its jobs since this one has come
		j.owner = rivals[i].Name
	default:
		j.rival = rivals[i].Name
	}
	return jobs.Related
}

// wouldTake reports whether a job that clearly belongs to the service follows it.
func (s service) wouldTake(j jobs.Candidate) bool {
	attach, leave := s.spec.JobNames()
	return s.spec.FindVolumes && j.Fit(leave) <= j.Fit(attach)
}

// otherOwnerLocked returns the workload other than s's that a job follows or has followed away, or "".
func (c *Controller) otherOwnerLocked(s *state, j jobs.Candidate) string {
	for name, other := range c.all {
		if name != s.name && slices.ContainsFunc(other.Jobs, j.Is) {
			return name
		}
	}
	if j.GatedBy != s.name {
		return j.GatedBy
	}
	return ""
}

// refreshLocked is surveyLocked for a workload of this host, whose jobs it brings up to date.
func (c *Controller) refreshLocked(ctx context.Context, s *state, r records.Record) (survey, error) {
	if err := cmp.Or(c.concludeLocked(ctx, s, r), c.inheritLocked(ctx, s, r)); err != nil {
		return survey{}, err
	}
	v, err := c.surveyLocked(ctx, s, r)
	if err != nil || s.Arrival != nil {
		return v, errs.Wrap(err, "search for the start files and jobs of service %s", s.name)
	}
	var now []jobs.Job
	for _, j := range v.follow {
		if i := slices.IndexFunc(s.Jobs, j.Is); i >= 0 && s.Jobs[i].Off { // systemd does not know its state
			j.Off, j.Paused, j.Last, j.Enabled = true, s.Jobs[i].Paused, s.Jobs[i].Last, s.Jobs[i].Enabled
			j.Active = s.Jobs[i].Active
		}
		now = append(now, j.Job)
	}
	for _, j := range s.Jobs {
		_, leave := r.Spec.JobNames()
		switch {
		case slices.ContainsFunc(now, j.Is):
		case j.Unwritten && !slices.ContainsFunc(leave, j.IsNamed):
			now = append(now, j)
		default:
			if err := jobs.Ungate(ctx, []jobs.Job{j}); err != nil {
				return v, err
			}
		}
	}
	s.Jobs, s.nextSurvey = now, time.Now().Add(surveyEvery)
	return v, nil
}
