package recovery

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// VerifyOffsite implements api.Calls. It prefers a host that reports a failed check or damage, which only a
// verification there can clear, and then the host that has copied the newest point, which can repair the copy.
func (a *Archive) VerifyOffsite(ctx context.Context, name string, progress func(api.VerifyingOffsite) error) error {
	w, target, err := a.workloadFor(name, api.PointChoice{})
	if err != nil {
		return err
	}
	if target == "" {
		return errs.New(errs.NotFound, "the protection of %s has no off-site target", name).WithNext("drover points verify %s reads the points on hosts", name)
	}
	begun := time.Now().UTC()
	host := a.protection.Copier(w) // it is asked even if it cannot list the target, so that it reports the failure
	if host == "" {
		if _, host, err = a.list(ctx, w, target, ""); err != nil {
			return err
		}
	}
	worker, err := a.fleet.Awake(host)
	if err != nil {
		return err
	}
	now := api.VerifyingOffsite{Host: host}
	err = worker.VerifyOffsite(ctx, name, workerapi.PointRef{Target: target, Key: w.PointsKey}, func(c workerapi.Copied) error {
		now.Copied = c
		return progress(now)
	})
	if err != nil {
		return errs.Wrap(err, "host %s", host)
	}
	all, _, err := a.list(ctx, w, target, host)
	if err != nil {
		return err
	}
	for _, p := range opened(notLater(all, w), w.PointsKey) {
		if p.Damage == "" && p.Time.Before(begun) {
			p.Verified = begun
		}
		now.Points = append(now.Points, api.Point{Point: p.Point, Offsite: target})
	}
	return progress(now)
}
