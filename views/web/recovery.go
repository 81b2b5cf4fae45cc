package web

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// recovery is what a recovery would do.
type recovery struct {
	Forecasts []api.RecoverForecast
	// Silent is the host that has to be declared off first, or "".
	Silent string
	// Unprotected and Ended name those that it leaves out, as in operation.Choice.
	Unprotected, Ended []string
}

func askRecover(ctx context.Context, o order, q *question) error {
	all, err := o.Workloads(ctx)
	if err != nil {
		return err
	}
	host := o.on.Name
	var named api.Workload
	if o.on.Kind != api.KindHost {
		named, err = operation.FindMember(ctx, o.Calls, o.target(), false)
		host = named.Owner
	}
	if err != nil {
		return err
	}
	there, err := o.Overview(ctx, api.OverviewQuery{Rows: 1, Host: host})
	if err != nil {
		return err
	}

	q.Recover = &recovery{}
	var check api.RecoverCheck
	if len(there.Hosts) > 0 && there.Hosts[0].State == "silent" {
		q.Recover.Silent = host
		check.Off = []string{host}
	}
	choice := chooseDown(all, host)
	if o.on.Kind == api.KindHost {
		q.Title = "Recover the services of " + host
		q.Confirm = q.Title
	} else {
		choice = chooseWith(named, all, q.Recover.Silent != "")
	}
	if named.SetName() != "" && len(choice.Chosen) > 1 {
		q.retitle(named.SetName())
	}
	q.Recover.Unprotected = namesOf(choice.Unprotected)
	q.Recover.Ended = namesOf(choice.Ended)
	check.Workloads = namesOf(choice.Chosen)
	if len(check.Workloads) > 0 {
		q.Recover.Forecasts, err = o.CheckRecover(ctx, check)
	}
	// A forecast is for the processes. The files alone may still do.
	mayWork := func(f api.RecoverForecast) bool { return f.Error == "" || q.Form.Has("files-only") }
	if !slices.ContainsFunc(q.Recover.Forecasts, mayWork) {
		q.Confirm = ""
	}
	return err
}

// chooseDown divides the workloads that a host still owns, and that do not run there.
func chooseDown(all []api.Workload, host string) operation.Choice {
	down := slices.DeleteFunc(slices.Clone(all), func(w api.Workload) bool { return w.Owner != host || runs(w) })
	return operation.Choose(down, host)
}

func runs(w api.Workload) bool { return lives(w.Status.State) || w.Status.State == workload.Migrating }

// chooseWith returns what the recovery of a workload takes: the members of its set that are down with it. While its host
// runs one of them, the files there are newer than any point, and it goes alone.
func chooseWith(named api.Workload, all []api.Workload, isSilent bool) operation.Choice {
	others := slices.DeleteFunc(api.SetNamed(all, named.SetName()).Members, func(w api.Workload) bool {
		return w.Name == named.Name || w.Owner != named.Owner
	})
	if !isSilent && slices.ContainsFunc(others, runs) {
		others = nil
	}
	choice := operation.Choose(others, named.Owner)
	if named.HasEndedForGood() { // then those that have ended too go back with it
		choice.Chosen = append(choice.Chosen, choice.Ended...)
		choice.Ended = nil
	}
	choice.Chosen = append(choice.Chosen, named)
	return choice
}

// recoverThem recovers a workload with its set, or those of a host that the question has listed.
func recoverThem(ctx context.Context, o order) (string, error) {
	req := api.OperationRequest{
		Verb:    api.VerbRecover,
		Recover: api.RecoverOptions{Off: o.field("off"), Reason: o.field("reason"), FilesOnly: o.form.Has("files-only")},
	}
	if silent := o.field("silent"); silent != "" && req.Recover.Off != silent {
		return "", errs.New(errs.Invalid, "the host that does not answer is %s, not %.80q", silent, req.Recover.Off).
			WithNext("make sure that %s is off, and type its name", silent)
	}
	switch {
	case o.on.Kind != api.KindHost:
		req.Target = o.target()
	case o.form.Has("service"):
		req.Workloads = o.form["service"]
	default:
		return "", errs.New(errs.Invalid, "no service is chosen")
	}
	return o.submit(ctx, req)
}
