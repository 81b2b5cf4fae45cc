package operation

import (
	"context"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

func checkSite(ctx context.Context, j *job) error {
	if err := j.req.Site.Check(); err != nil {
		return err
	}
	subject := api.Subject{Name: "a site of " + services(len(api.Members(j.req.Site.Groups)))}
	for _, g := range j.req.Site.Groups {
		for _, m := range g.Workloads {
			w, err := j.calls.Workload(ctx, m.Workload)
			if err != nil {
				return errs.Wrap(err, "group %s", g.Name)
			}
			j.actOn(subject, w)
		}
	}
	return nil
}

func recoverSite(ctx context.Context, j *job) error {
	isOwnWork := map[string]bool{}
	for _, m := range j.work.Members {
		_, isOwnWork[m.Name] = j.recoveredBefore(m)
	}
	works := 0
	RecoverSite(ctx, *j.req.Site, siteSteps{j.calls, j}, func(r api.SiteResult) {
		r.Already = r.Already && !isOwnWork[r.Workload]
		if r.State == api.SiteWorks {
			works++
		}
		isPassing := r.State == api.SiteWaiting || r.State == api.SiteRecovering || r.State == api.SiteAsked
		j.report(api.Report{Name: r.Workload, Site: &r, Passing: isPassing})
	})
	switch all := len(j.work.Members); {
	case works == all:
		return nil
	case ctx.Err() != nil:
		return errs.New(errs.Failed, "interrupted: %d of %s do not work yet", all-works, services(all)).
			WithNext("repeat the command: it goes on where it stopped")
	default:
		return errs.New(errs.Failed, "%d of %s do not work", all-works, services(all)).
			WithNext("fix what failed, then repeat the command: it goes on where it stopped")
	}
}

// siteSteps makes the calls of a site's recovery that need its submitter's role into steps of the operation.
type siteSteps struct {
	SiteCluster
	job *job
}

func (s siteSteps) Recover(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	done, err := s.job.recoverMember(ctx, name, o)
	for _, fault := range done.Faults { // it may need a later group, so only the site's own probes fail it
		done.Workload.Status.Notes = append(done.Workload.Status.Notes, fault.Text)
	}
	return done, err
}

func (s siteSteps) Probe(ctx context.Context, name string, p api.Probing) (report workerapi.ProbeReport, err error) {
	err = s.job.step(ctx, func() (err error) {
		report, err = s.SiteCluster.Probe(ctx, name, p)
		return err
	})
	return report, err
}

// RecoverSite implements api.Calls by an operation.
func (r *Runner) RecoverSite(ctx context.Context, req api.SiteRequest, tell func(api.SiteResult) error) error {
	o, err := r.Submit(ctx, api.OperationRequest{Verb: api.VerbRecover, Site: &req})
	if err != nil {
		return err
	}
	hasResults := false
	return r.WatchOperation(ctx, o.ID, func(now api.Operation) error {
		for _, report := range now.Reports {
			hasResults = true
			if err := tell(*report.Site); err != nil {
				return err
			}
		}
		if hasResults { // they say what has failed
			return nil
		}
		return now.Failure.Err()
	})
}

// StopSite implements api.Calls.
func (r *Runner) StopSite(ctx context.Context, req api.SiteRequest) error {
	r.takeUp()
	j := r.underWay(api.OperationRequest{Verb: api.VerbRecover, Site: &req})
	if j == nil {
		return nil
	}
	if _, err := r.CancelOperation(ctx, j.id); err != nil {
		return err
	}
	return r.WatchOperation(ctx, j.id, func(api.Operation) error { return nil })
}
