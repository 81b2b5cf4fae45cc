package operation

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// checkPrepare leaves it to the first step to find out what the host lacks, because that takes a while and is watched.
func checkPrepare(ctx context.Context, j *job) error {
	hosts, err := j.calls.Hosts(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == j.req.Target }) {
		return errs.New(errs.NotFound, "no host is called %.80q", j.req.Target).WithCode(errs.NoSuchHost).WithNext("drover list hosts")
	}
	j.actOn(api.Subject{Kind: api.KindHost, Name: j.req.Target})
	return nil
}

func prepare(ctx context.Context, j *job) error {
	var last api.Preparation
	err := j.step(ctx, func() error {
		return j.calls.Prepare(ctx, j.req.Target, api.PrepareRequest{Workloads: j.req.Workloads}, func(now api.Preparation) error {
			if now.Doing != "" {
				j.doing("%s", now.Doing)
			} else {
				last = now
				j.report(api.Report{Preparation: &now, Passing: true})
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	j.report(api.Report{Name: last.Host, Preparation: &last})
	return Unprepared(last, false)
}

// Unprepared returns an error unless a host lacks nothing after a preparation, or would after a dry run's.
func Unprepared(p api.Preparation, dryRun bool) error {
	switch {
	case slices.ContainsFunc(p.Left, func(m workerapi.Missing) bool { return !dryRun || m.ByHand != "" }):
		return errs.New(errs.Refused, "%s lacks what drover cannot add", p.Host).WithNext("do on %s what is listed, and repeat the command", p.Host)
	case len(p.Unknown) > 0:
		return errs.New(errs.Unavailable, "the needs of %s are not known", services(len(p.Unknown))).
			WithNext("repeat the command when the listed causes are gone, or name the other services")
	}
	return nil
}
