package services

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	// pointsGoWithin is how long HandBack waits for hosts to delete a workload's restore points.
	pointsGoWithin = 20 * time.Second
	// formerHostsWithin is how long hosts have to say what a workload has left there.
	formerHostsWithin = 10 * time.Second
)

// HandBack releases a workload so that it can do without drover: it also ends its protection, and has its host keep its
// address across boots. It makes all checks before it changes anything.
func (l *Services) HandBack(ctx context.Context, name string, req api.HandBackRequest) (out api.HandedBack, err error) {
	w, _, err := l.releasable(name)
	if err != nil {
		return out, err
	}
	switch st, err := l.fleet.StatusOn(ctx, w.Owner, name); {
	case err != nil && errs.KindOf(err) != errs.NotFound:
		return out, err
	case st.State == workload.Stopped, st.State == workload.Fenced:
		return out, errs.New(errs.Conflict, "%s is %s, and nobody would continue it", name, st.State).WithNext("drover continue %s", name)
	}
	former, older := l.formerHosts(ctx, w)
	if req.DryRun {
		leftByRelease(&out.Removal, w)
		out.Points = l.pointHosts(w)
	} else if out, err = l.handBack(ctx, w); err != nil {
		return out, err
	}
	out.Former = former
	for _, d := range older {
		if !slices.ContainsFunc(out.Files, func(o api.Directory) bool { return o.Host == d.Host && o.Path == d.Path }) {
			out.Files = append(out.Files, d)
		}
	}
	return out, nil
}

// handBack makes the changes of HandBack.
func (l *Services) handBack(ctx context.Context, w record.Workload) (out api.HandedBack, err error) {
	points := l.pointHosts(w)
	if w.Protection != nil {
		if err := l.node.Record(ctx, record.WorkloadProtect{Name: w.Name}); err != nil {
			return out, err
		}
		l.awaitPointsDeleted(ctx, w)
	}
	out.Removal, err = l.release(ctx, w.Name, func(ctx context.Context, now record.Workload, host workerapi.Calls) *errs.Error {
		if now.Spec.Address == "" || now.Spec.Network != "" || now.HasHostAddress() {
			return nil
		}
		unit, err := host.KeepAddress(ctx, now.Spec)
		switch kind := errs.KindOf(err); {
		case err == nil:
			out.AddressUnit = unit
		case kind == errs.Unavailable, kind == errs.Timeout: // the record keeps the workload, so the call can be repeated
			return failedOn("release", now, err)
		default:
			out.AddressProblem = err.Error()
		}
		return nil
	})
	out.Points = points
	return out, err
}

// awaitPointsDeleted waits a while until no host that answers has restore points of a workload. Its user may remove drover
// next, and nothing would delete them then.
func (l *Services) awaitPointsDeleted(ctx context.Context, w record.Workload) {
	ctx, cancel := context.WithTimeout(ctx, pointsGoWithin)
	defer cancel()
	for slices.ContainsFunc(l.pointHosts(w), func(host string) bool { return !l.fleet.Silent(host, time.Now()) }) {
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
}

// formerHosts returns the hosts on which a workload has left its unit disarmed, and the directories there that have files.
// It leaves out hosts that do not answer.
func (l *Services) formerHosts(ctx context.Context, w record.Workload) (former []string, older []api.Directory) {
	if unitLeft(w) == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, formerHostsWithin)
	defer cancel()
	hosts := l.visitedBy(w)
	said := make([]workerapi.Disarmed, len(hosts))
	var calls errgroup.Group
	calls.SetLimit(askedAtOnce)
	for i, name := range hosts {
		if host, err := l.fleet.Awake(name); err == nil && name != w.Owner {
			calls.Go(func() (err error) {
				said[i], err = host.Rearm(ctx, workerapi.RearmRequest{Unit: unitLeft(w)}) // without Confirm it only reports
				return err
			})
		}
	}
	_ = calls.Wait() // such as a host without the unit
	for i, d := range said {
		if d.Workload != w.Name || d.Rearmed {
			continue
		}
		former = append(former, hosts[i])
		for _, dir := range d.Data {
			if !dir.Changed.IsZero() {
				older = append(older, api.Directory{Host: hosts[i], Path: dir.Path, Older: true})
			}
		}
	}
	return former, older
}
