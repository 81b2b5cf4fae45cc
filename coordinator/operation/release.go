package operation

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// checkRelease checks each member of a set, so that none is released if one cannot be.
func checkRelease(ctx context.Context, j *job) error {
	if j.req.All {
		return checkReleaseAll(ctx, j)
	}
	set, err := findToChange(ctx, j.calls, j.req.Target)
	if err != nil {
		return err
	}
	j.actOn(subjectOf(set), set.Members...)
	if set.Name == "" { // its call checks it
		j.report(api.Report{Name: set.Members[0].Name, Workload: &set.Members[0], Released: &api.HandedBack{}, Forecast: true})
		return nil
	}
	for _, w := range set.Members {
		if w.Protection != nil {
			return errs.New(errs.Conflict, "%s is protected, and its restore points would go", w.Name).
				WithNext("drover unprotect set/%s, then repeat the command", set.Name)
		}
		stays, err := j.calls.HandBack(ctx, w.Name, api.HandBackRequest{DryRun: true})
		if err != nil {
			return err
		}
		j.report(api.Report{Name: w.Name, Workload: &w, Released: &stays, Forecast: true})
	}
	return nil
}

// checkReleaseAll reports what would become of each workload. A set stays whole, and protected, if one of its members
// cannot be released.
func checkReleaseAll(ctx context.Context, j *job) error {
	all, err := j.calls.Workloads(ctx)
	if err != nil {
		return err
	}
	var reports []api.Report
	holdsUp := map[string]string{} // a member that stays, by its set
	for _, w := range all {
		r := api.Report{Name: w.Name, Workload: &w}
		if !w.Spec.Traits().Sandboxed || w.HasTree() || w.Status.End.Restarts() {
			stays, err := j.calls.HandBack(ctx, w.Name, api.HandBackRequest{DryRun: true})
			r.Released, r.Failure, r.Forecast = &stays, api.FailureOf(err), true
		}
		if r.Failure != nil && w.SetName() != "" && holdsUp[w.SetName()] == "" {
			holdsUp[w.SetName()] = w.Name
		}
		reports = append(reports, r)
	}
	var going []api.Workload
	for i, r := range reports {
		switch other := holdsUp[all[i].SetName()]; {
		case r.Released == nil || r.Failure != nil:
		case other != "":
			r.Failure = api.FailureOf(errs.New(errs.Conflict, "it is in a set with %s, which stays", other))
		default:
			going = append(going, all[i])
		}
		j.report(r)
	}
	j.actOn(api.Subject{Name: "all services"}, going...)
	return ctx.Err()
}

// release releases the members one by one. Of a set it leaves the rest once one has failed.
func release(ctx context.Context, j *job) error {
	holdsUp := map[string]error{} // by set
	for _, m := range j.work.Members {
		w, err := j.calls.Workload(j.lasting, m.Name)
		if j.isContinued && err != nil && errs.KindOf(err) == errs.NotFound {
			j.confirmForecast(m.Name)
			continue
		}
		var stays api.HandedBack
		if err == nil {
			err = holdsUp[w.SetName()]
		}
		if err == nil {
			err = j.step(ctx, func() (err error) {
				stays, err = j.releaseOne(ctx, w)
				return err
			})
		}
		w.Name = m.Name
		j.report(api.Report{Name: m.Name, Workload: &w, Released: &stays, Failure: api.FailureOf(err)})
		if err != nil && !j.req.All {
			return err
		}
		if err != nil && w.SetName() != "" && holdsUp[w.SetName()] == nil {
			holdsUp[w.SetName()] = errs.New(errs.Conflict, "it is in a set with %s, which stays", w.Name)
		}
	}
	err := Unreleased(j.snapshot())
	if err != nil && ctx.Err() != nil {
		return errs.New(errs.Failed, "interrupted").WithNext("repeat the command to release the rest")
	}
	return err
}

// confirmForecast reports the release of a workload by an earlier leader, as the check has expected it.
func (j *job) confirmForecast(name string) {
	for _, r := range j.snapshot().Results() {
		if r.Name == name {
			r.Forecast = false
			j.report(r)
		}
	}
}

func (j *job) releaseOne(ctx context.Context, w api.Workload) (stays api.HandedBack, err error) {
	if j.req.All {
		j.doing("releasing %s on %s", w.Name, w.Owner)
		return j.calls.HandBack(ctx, w.Name, api.HandBackRequest{})
	}
	if j.isForSet() {
		j.doing("releasing %s", w.Name)
	}
	stays.Removal, err = j.calls.Release(ctx, w.Name)
	return stays, err
}

// Unreleased returns an error if a release, or its dry run, reports that workloads stay.
func Unreleased(o api.Operation) error {
	staying := slices.DeleteFunc(o.Results(), func(r api.Report) bool { return r.Failure == nil })
	if len(staying) == 0 {
		return nil
	}
	return errs.New(errs.Refused, "%s cannot be released", services(len(staying))).WithNext("fix what is said of each, and repeat the command")
}
