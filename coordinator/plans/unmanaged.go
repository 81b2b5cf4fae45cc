package plans

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

// survey lists the unmanaged services that ran on a drain's hosts when the drain began.
type survey struct {
	created, run time.Time // of the plan, and of the run that it is for
	done         bool
	left         []api.Unmanaged
}

// refusing returns the hosts whose services forbid a drain. A host that cannot list its services is drained anyway,
// since it may be failing.
func refusing(left []api.Unmanaged) []api.Unmanaged {
	return slices.DeleteFunc(slices.Clone(left), func(u api.Unmanaged) bool { return u.Unknown != "" || !u.Refuses })
}

// isScheduledDrain reports whether a plan drains hosts at a set time or on a cron schedule, and so possibly unattended.
func isScheduledDrain(s api.PlanSpec) bool {
	return s.Drain != "" && (s.Cron != "" || !s.StartAt.IsZero())
}

// surveyed checks the hosts of a scheduled drain that is due for unmanaged services, and returns the reason if they
// forbid the drain. The check runs in the background; known is false until it has finished.
func (p *planner) surveyed(ctx context.Context, pl api.Plan) (forbidden reason.Reason, known bool) {
	if pl.State != api.PlanScheduled || !isScheduledDrain(pl.Spec) {
		return reason.Reason{}, true
	}
	s := p.surveyOf(pl)
	if !s.run.Equal(pl.NextRun) {
		p.surveys.Store(pl.Spec.Name, survey{created: pl.Created, run: pl.NextRun})
		p.admissions.Go(func() {
			p.survey(ctx, pl)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.stirLocked(pl.Spec.Name)
		})
		return reason.Reason{}, false
	}
	if hosts := refusing(s.left); len(hosts) > 0 {
		forbidden = hosts[0].Reason()
		forbidden.Text = "the drain did not begin: " + forbidden.Text
	}
	return forbidden, s.done
}

// survey asks the hosts of a drain for their unmanaged services, logs them, and keeps them for the plan's views.
func (ps *Plans) survey(ctx context.Context, pl api.Plan) {
	left := ps.others.Left(ctx, pl.Spec.Drained())
	for _, u := range left {
		if why := u.Reason(); why.Code != "" {
			ps.node.Log.Warn("a drain does not empty its host", "plan", pl.Spec.Name, "host", u.Host, "reason", why.Text)
		}
	}
	ps.surveys.Store(pl.Spec.Name, survey{created: pl.Created, run: pl.NextRun, done: true, left: left})
}

// surveyOf returns this leader's last survey for a plan, or the zero survey.
func (ps *Plans) surveyOf(pl api.Plan) survey {
	found, _ := ps.surveys.Load(pl.Spec.Name)
	if s, ok := found.(survey); ok && s.created.Equal(pl.Created) {
		return s
	}
	return survey{}
}
