package service

import (
	"context"
	"slices"
	"strings"
	"time"

	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/host"
	"drover/worker/probe"
	"drover/worker/records"
)

// This file checks that a workload works after a move or a recovery has brought it to this host: its service manager
// has it, its sockets and jobs are on, and it serves the ports that it had.
//
// The check is due while the workload's record says what to expect. It ends when all has been found in order once, or with
// `drover continue`. Until then its faults are among the host's problems. It changes nothing: manager*.go and package
// attached keep trying to repair their parts. Start with Host.CheckArrival.

const (
	// reportAfter is how long a fault lasts before it is a problem of the host. A program may still be starting.
	reportAfter = 3 * host.DriftEvery
	lookEvery   = 100 * time.Millisecond
	// maxNamed is how many ports or jobs a fault names.
	maxNamed = 5
)

// watched is what one watcher remembers of a workload between two looks.
type watched struct {
	ports probe.Watch
	since time.Time // of its faults
}

// awaitArrival returns a workload's faults as soon as there is none, or else those that remain after a time.
func (h *Host) awaitArrival(ctx context.Context, name string, within time.Duration) (faults []reason.Reason) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var w watched
	for {
		found, isOver := h.lookAtArrival(ctx, name, &w)
		if ctx.Err() == nil { // else the look may be incomplete
			faults = found
		}
		if isOver || !wait.Sleep(ctx, lookEvery) {
			return faults
		}
	}
}

// arrivalCheck returns the check for host.DriftBoard.Watch.
func (h *Host) arrivalCheck() func(context.Context) []reason.Reason {
	all := map[string]*watched{}
	return func(ctx context.Context) (problems []reason.Reason) {
		before := all
		all = map[string]*watched{}
		for _, r := range h.here.Store.All() {
			if !r.Expected.IsDue {
				continue
			}
			w := before[r.Spec.Name]
			if w == nil {
				w = &watched{since: time.Now()}
			}
			faults, _ := h.lookAtArrival(ctx, r.Spec.Name, w)
			if len(faults) == 0 {
				continue
			}
			all[r.Spec.Name] = w
			if time.Since(w.since) >= reportAfter {
				problems = append(problems, faults...)
			}
		}
		return problems
	}
}

// lookAtArrival returns a workload's present faults. isOver says that there is nothing to wait for.
func (h *Host) lookAtArrival(ctx context.Context, name string, w *watched) (faults []reason.Reason, isOver bool) {
	r := h.here.Store.Get(name)
	if !r.Expected.IsDue || r.State != workload.Running { // its state tells about one that does not run
		return nil, !r.Expected.IsDue || !r.StartDue && r.State != workload.Starting
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	isKnown := true
	for _, check := range []func() ([]reason.Reason, error){
		func() ([]reason.Reason, error) { return managerFaults(ctx, r) },
		func() ([]reason.Reason, error) { return h.jobFaults(ctx, r) },
		func() ([]reason.Reason, error) { return portFaults(r, &w.ports) },
	} {
		found, err := check()
		faults = append(faults, found...)
		isKnown = isKnown && err == nil
	}
	if len(faults) > 0 || !isKnown {
		return faults, false
	}
	svc := h.service(name)
	_ = svc.withLock(ctx, func() error { // without the lock, the next look does it
		if now := svc.Record(); now.Epoch == r.Epoch && now.Expected.IsDue {
			now.Expected = records.Expected{}
			svc.keepLocked(now)
		}
		return nil
	})
	return nil, true
}

func fault(r records.Record, what string) reason.Reason {
	return reason.New(reason.ArrivalFaulty, "%s has arrived, but %s", r.Spec.Name, what)
}

// managerFaults reports a service that its manager does not supervise.
func managerFaults(ctx context.Context, r records.Record) ([]reason.Reason, error) {
	mayLackUnit := slices.Contains(r.Spec.Accepted, "unit:"+r.Service.Name) && !r.Service.Returns
	if r.Service.Name == "" || mayLackUnit {
		return nil, nil
	}
	now, err := r.Service.Now(ctx)
	if err != nil || now.Up && !r.Service.Returns {
		return nil, err
	}
	return []reason.Reason{
		fault(r, r.Service.String()+" does not supervise it, so nothing would restart it").
			WithCommand("see on its host why: journalctl -u drover-worker; if that is intended: drover continue %s", r.Spec.Name),
	}, nil
}

func (h *Host) jobFaults(ctx context.Context, r records.Record) ([]reason.Reason, error) {
	off, err := h.attached.JobsOff(ctx, r.Spec.Name)
	if err != nil || len(off) == 0 {
		return nil, err
	}
	return []reason.Reason{
		fault(r, "these of its sockets and jobs are off: "+some(off)).
			WithCommand("see on its host why: systemctl --failed, journalctl -u drover-worker; if that is intended: drover continue %s", r.Spec.Name),
	}, nil
}

func portFaults(r records.Record, w *probe.Watch) (faults []reason.Reason, err error) {
	if len(r.Expected.Ports) == 0 {
		return nil, nil
	}
	closed, stuck, err := w.Look(append([]int{r.Pid}, r.Pids()...), r.Expected.Ports)
	add := func(what string, ports []probe.Port) {
		var names []string
		for _, p := range ports {
			names = append(names, p.String())
		}
		if len(names) > 0 {
			faults = append(faults, fault(r, what+" "+some(names)).
				WithCommand("drover logs %s may say why; if that is intended: drover continue %[1]s", r.Spec.Name))
		}
	}
	add("no longer listens on", closed)
	add("does not accept the clients that wait at", stuck)
	return faults, err
}

// some lists the first few names.
func some(names []string) string {
	if len(names) > maxNamed {
		names = append(slices.Clip(names[:maxNamed]), "and more")
	}
	return strings.Join(names, ", ")
}

// CheckArrival waits at most that long for a workload to work after a move or a recovery, and returns its faults. They
// include the ports that the firewall shuts.
func (h *Host) CheckArrival(ctx context.Context, name string, within time.Duration) ([]reason.Reason, error) {
	faults := h.awaitArrival(ctx, name, within)
	shut, err := h.access.Faults(ctx, name)
	return append(faults, shut...), err
}
