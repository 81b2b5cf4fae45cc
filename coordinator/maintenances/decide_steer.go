package maintenances

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

var steersTo = map[api.Steering]api.PlanState{
	api.SteerPause: api.PlanPaused, api.SteerCancel: api.PlanCancelled,
	api.SteerResume: api.PlanRunning, api.SteerAgain: api.PlanRunning, api.SteerSkip: api.PlanRunning,
}

// Steer returns the change that an operator's instruction requires, or nil if there is none.
func Steer(m api.Maintenance, how api.Steering, now time.Time) (*record.MaintenanceStep, error) {
	to, known := steersTo[how]
	switch {
	case !known:
		return nil, errs.New(errs.Invalid, "a maintenance cannot be told to %.20q", how).WithNext("pause, resume or cancel it")
	case to == m.State:
		return nil, nil
	case m.State == api.PlanDone, m.State == api.PlanCancelled, m.State == api.PlanFailed && to == api.PlanPaused:
		return nil, errs.New(errs.Conflict, "maintenance %s is %s", m.Spec.Name, m.State).
			WithNext("drover show maintenance/%s", m.Spec.Name)
	}
	d := newDecider(m, Facts{Now: now})
	if d.setState(to); to == api.PlanRunning {
		failed := d.at(api.StepFailed)
		commandFailed := func(i int) bool { return commandFailure(m.Spec, m.Hosts[i]) != "" }
		some := slices.ContainsFunc(failed, commandFailed)
		for _, i := range failed {
			how := how
			if how == api.SteerAgain && some && !commandFailed(i) { // this host was only late
				how = api.SteerResume
			}
			if err := d.resume(i, how); err != nil {
				return nil, err
			}
		}
	}
	return d.Step, nil
}

// resume decides where a host that has failed goes on.
func (d *decider) resume(i int, how api.Steering) error {
	h := &d.m.Hosts[i]
	why := h.Why
	h.Why = reason.Reason{}
	switch failure := commandFailure(d.m.Spec, *h); {
	case how == api.SteerSkip:
		if why.Command = ""; why.Code == reason.CommandFailed || why.Code == reason.HostNotBack {
			why.Command = "once it is mended: drover uncordon " + h.Name
		}
		d.leave(i, api.StepSkipped, why)
	case why.Code == reason.ReturnFailed, why.Code == reason.StartFailed:
		d.move(i, api.StepBack)
	case how == api.SteerAgain || h.Order == "":
		h.Ran = h.Ran || h.Order != ""
		d.reset(i)
	case failure != "":
		return errs.New(errs.Conflict, "%s, and it is not run twice unasked", failure).WithNext("%s", againOrSkip(d.m.Spec.Name))
	default:
		h.Due = d.Now.Add(d.m.Spec.Timeout)
		d.move(i, api.StepRunning) // with the same order
	}
	return nil
}
