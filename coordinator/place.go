package coordinator

import (
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plan"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// place returns the host for a workload that is to be started.
func (c *Coordinator) place(l *lead, req api.RunRequest) (string, error) {
	host, not := plan.Suggest(api.Workload{Name: req.Spec.Name, Group: req.Group}, c.planState(l, scope{group: req.Group}))
	if host == "" {
		return "", errs.New(errs.Refused, "no host can take %s: %s", req.Spec.Name, not).WithNext("name one with --host")
	}
	return host, nil
}

// placing has members of groups placed one at a time, so that each sees where the one before went. The caller calls
// done, once or more, when the record has the workload.
func (l *lead) placing(req api.RunRequest) (done func()) {
	if req.Group == "" || req.Host != "" {
		return func() {}
	}
	l.placements <- struct{}{}
	return sync.OnceFunc(func() { <-l.placements })
}

// chooseTarget returns the best host for a workload that is to move.
func (c *Coordinator) chooseTarget(l *lead, w record.Workload, refused map[plan.Move]string) (string, error) {
	s := c.planState(l, scope{group: w.Group})
	s.Refused = refused
	host, not := plan.Suggest(l.workloadNow(w, time.Now()), s)
	if host == "" {
		return "", errs.New(errs.Refused, "%s can move nowhere: %s", w.Name, not).
			WithNext("fix one of them, or let another host join; drover doctor %s --to HOST says all that the doctor finds there", w.Name)
	}
	return host, nil
}
