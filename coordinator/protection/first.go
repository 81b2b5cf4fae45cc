package protection

import (
	"context"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

const (
	// acceptWithin is how long a request for a first protection waits for the owner's answer. After that the protection
	// stands, and health reports a refusal.
	acceptWithin = 15 * time.Second
	acceptPoll   = 20 * time.Millisecond
)

// ProtectOrUndo is Protect for a person's request. If the owner refuses to take points, the workloads that had no
// protection are left without one, also if the caller has gone by then.
func (pr *Protector) ProtectOrUndo(ctx context.Context, name string, p api.Protection) (api.Workload, error) {
	first := pr.unprotected(append([]string{name}, p.With...))
	protected, err := pr.Protect(ctx, name, p)
	if len(first) == 0 || err != nil && ctx.Err() == nil { // a request that was cut off may have been recorded
		return protected, err
	}
	why := pr.awaitRefusal(first)
	if why.Code == "" {
		return protected, err
	}
	for _, one := range first {
		if err := pr.node.Record(context.WithoutCancel(ctx), record.WorkloadProtect{Name: one}); err != nil {
			return api.Workload{}, errs.New(errs.Failed, "%s; the protection of %s stays set: %w", why.Text, one, err).
				WithNext("%s; drover unprotect %s ends it", why.Command, one)
		}
	}
	return api.Workload{}, errs.New(errs.Failed, "%s; left unprotected: %s", why.Text, strings.Join(first, ", ")).WithNext("%s", why.Command)
}

// unprotected returns those of the workloads that have no protection. It leaves out any with points from before, because
// the end of a protection deletes them.
func (pr *Protector) unprotected(names []string) (found []string) {
	for _, name := range names {
		w, err := pr.node.Workload(name)
		if err == nil && w.Protection == nil && (len(w.Points.All()) == 0 || w.Points.Unwanted) {
			found = append(found, name)
		}
	}
	return found
}

// awaitRefusal waits until the owner has answered the orders to take points of the workloads, and returns the first
// refusal, if any.
func (pr *Protector) awaitRefusal(names []string) reason.Reason {
	ctx, cancel := context.WithTimeout(pr.fleet.Lead, acceptWithin)
	defer cancel()
	for _, name := range names {
		why, answered := pr.answerTo(name)
		for !answered && wait.Sleep(ctx, acceptPoll) {
			why, answered = pr.answerTo(name)
		}
		if why.Code == reason.PointsRefused {
			return why
		}
	}
	return reason.Reason{}
}

// answerTo returns why the order to take points of a workload has failed, if it has. answered is false while an order is
// still to come.
func (pr *Protector) answerTo(name string) (why reason.Reason, answered bool) {
	w, err := pr.node.Workload(name)
	if err != nil || w.Protection == nil || w.Life != record.Started || w.Migration != "" {
		return why, true
	}
	if st, _ := pr.fleet.Status(w.Owner, name); st.State == workload.Stopped { // it gets its order when it runs again
		return why, true
	}
	p := &pr.protections
	p.mu.Lock()
	defer p.mu.Unlock()
	why, failed := p.failed[name]
	return why, failed || p.told[name].Epoch == w.Epoch
}
