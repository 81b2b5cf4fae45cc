package operation

import (
	"context"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// checkOffsite notes the workloads of a recovery from an off-site target. The cluster need not know them.
func checkOffsite(ctx context.Context, j *job) error {
	from := j.req.From
	if _, _, err := workerapi.SplitTarget(from.Target); err != nil {
		return err
	}
	names := from.Set
	subject := api.Subject{Kind: api.KindSet, Name: from.Labels[api.SetLabel]}
	if len(names) == 0 {
		names = []string{j.req.Target}
		subject = api.Subject{Kind: api.KindWorkload, Name: j.req.Target}
	}
	for _, name := range names {
		if err := workload.ValidName("service", name); err != nil {
			return err
		}
		w, err := j.calls.Workload(ctx, name)
		switch {
		case err != nil && errs.KindOf(err) != errs.NotFound:
			return err
		case err != nil && j.req.Recover.Off == "":
			return errs.New(errs.Refused, "%s may still run in the cluster that wrote its points", name).
				WithNext("drover list points %s --from %s shows its host under FROM; see that this is off, and add --off HOST --reason TEXT", name, from.Target)
		}
		w.Name = name
		j.actOn(subject, w)
	}
	return nil
}

// recoverOffsite brings the points of all members to one host, and recovers them there.
func recoverOffsite(ctx context.Context, j *job) error {
	o := j.req.Recover
	if _, isDone := j.recoveredBefore(j.work.Members[0]); isDone {
		return j.recoverFirst(ctx, o)
	}
	for i, m := range j.work.Members {
		var point api.Point
		err := j.step(ctx, func() (err error) {
			point, err = j.fetch(ctx, m.Name, o.To)
			return err
		})
		if err != nil {
			return err
		}
		if point.Host == "" {
			continue
		}
		o.To = point.Host
		if i == 0 || point.Time.After(o.Point) {
			o.Point = point.Time
		}
	}
	if from := j.req.From; len(from.Set) > 0 {
		if err := j.step(ctx, func() error { return j.calls.Label(ctx, api.LabelRequest{Workloads: from.Set, Set: from.Labels}) }); err != nil {
			return err
		}
	}
	return j.recoverFirst(ctx, o)
}

// fetch copies a workload's point to a host, or to any for "", and takes the workload over if the request has its keys. It
// returns no point for a workload that lives: the recovery then says whether that is its own work.
func (j *job) fetch(ctx context.Context, name, to string) (point api.Point, err error) {
	w, unknown := j.calls.Workload(ctx, name)
	if w.Status.State == workload.Running || w.Status.State == workload.Stopped {
		return point, nil
	}
	o := j.req.Recover
	take, hasKeys := j.req.From.Keys[name]
	req := api.FetchRequest{PointChoice: api.PointChoice{Point: o.Point, From: j.req.From.Target, Keys: take.Keys}, To: to}
	if err := req.Check(); err != nil {
		return point, err
	}
	err = j.calls.FetchPoint(ctx, name, req, func(now api.Fetching) error {
		point = now.Point
		j.report(api.Report{Name: name, Fetching: &now, Passing: true})
		return nil
	})
	if err != nil || !hasKeys {
		return point, err
	}
	if unknown != nil {
		take.Off, take.Reason = []string{o.Off}, o.Reason
	}
	done, err := j.calls.TakeOver(ctx, name, take)
	for _, note := range done.Notes {
		j.note("note: %s", note)
	}
	return point, err
}
