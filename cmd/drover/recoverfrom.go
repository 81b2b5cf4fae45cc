package main

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// sayEvery is the pause between two notes on the progress of a fetch or a copy.
const sayEvery = 3 * time.Second

// fromFlags name an off-site target, and the recovery key for the points there.
type fromFlags struct {
	target string
	file   string
	key    *recoverykey.Key
}

func (f *fromFlags) add(cmd *cobra.Command, usage string) {
	cmd.Flags().StringVar(&f.target, "from", "", usage+": s3://BUCKET/PREFIX, or a directory on the hosts")
	cmd.Flags().StringVar(&f.file, "recovery-key", "", "with --from: file of the recovery key, or - for standard input")
}

func (f *fromFlags) parse(a *app, cmd *cobra.Command) error {
	if !cmd.Flags().Changed("from") {
		if f.file != "" {
			return badUse(cmd, "--recovery-key needs --from; for points on hosts, see drover help take-over")
		}
		return nil
	}
	if _, _, err := workerapi.SplitTarget(f.target); err != nil || f.file == "" {
		return err
	}
	key, err := recoverykey.Load(f.file, a.in)
	f.key = &key
	return err
}

// unwrap returns the keys of the newest point that the recovery key opens, preferably not after at. They also open that
// workload's earlier points, and none of another one with its name. The result is empty without a recovery key.
func (f *fromFlags) unwrap(ctx context.Context, c *cluster, name string, at time.Time) (recoverykey.Contents, error) {
	if f.key == nil {
		return recoverykey.Contents{}, nil
	}
	all, err := c.OffsitePoints(ctx, name, f.target)
	if err != nil {
		return recoverykey.Contents{}, err
	}
	err = errs.New(errs.NotFound, "%s has no restore point of %s", f.target, name).WithNext("drover list points --from %s", f.target)
	if len(all) > 0 {
		err = errs.New(errs.Refused, "the points of %s at %s were taken without a recovery key", name, f.target).
			WithNext("they need their cluster's record: see drover help cluster restore")
	}
	late := func(p workerapi.OffsitePoint) bool { return !at.IsZero() && p.Time.After(at) }
	slices.SortStableFunc(all, func(p, q workerapi.OffsitePoint) int { return q.Time.Compare(p.Time) })
	first := max(0, slices.IndexFunc(all, func(p workerapi.OffsitePoint) bool { return !late(p) }))
	for _, p := range slices.Concat(all[first:], all[:first]) {
		if len(p.Wrapped) == 0 {
			continue
		}
		opened, failed := f.key.Unwrap(name, p.Wrapped)
		if err = failed; err == nil {
			return f.withLaterKeys(opened, p, all), nil
		}
	}
	return recoverykey.Contents{}, err
}

// withLaterKeys returns the contents that have most keys of those that continue opened, which is from p. After a step of
// the clock, the point with the latest time is not the last.
func (f *fromFlags) withLaterKeys(opened recoverykey.Contents, p workerapi.OffsitePoint, all []workerapi.OffsitePoint) recoverykey.Contents {
	for _, q := range all {
		if q.Key == p.Key || !q.Branch.Equal(p.Branch) || q.Compare(p.Point) < 0 {
			continue
		}
		if later, err := f.key.Unwrap(opened.Workload, q.Wrapped); err == nil && later.Keys.With(opened.Keys).Count() == later.Keys.Count() {
			opened, p = later, q
		}
	}
	return opened
}

// sayFetches returns a function that notes the progress of a fetch now and then.
func (a *app) sayFetches() func(api.Fetching) error {
	var said time.Time
	return func(f api.Fetching) error {
		if f.Point.Offsite != "" && time.Since(said) > sayEvery {
			a.Say("%s", render.FetchText(f))
			said = time.Now()
		}
		return nil
	}
}

// followFetch notes the progress of a fetch that a workload's recovery may need, until stop is called.
func (a *app) followFetch(ctx context.Context, c *cluster, name string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done, say := make(chan struct{}), a.sayFetches()
	go func() {
		defer close(done)
		for wait.Sleep(ctx, time.Second) {
			if w, err := c.Workload(ctx, name); err == nil && w.Fetching != nil {
				_ = say(*w.Fetching) // it never fails
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// fetchFor fetches a workload's point from the target, and takes the workload over if the cluster does not know it. It
// returns the options that recover it from that point.
func (f *fromFlags) fetchFor(ctx context.Context, a *app, c *cluster, name string, o api.RecoverOptions) (api.RecoverOptions, error) {
	w, err := c.Workload(ctx, name)
	known := err == nil
	switch {
	case !known && errs.KindOf(err) != errs.NotFound:
		return o, err
	case known && (w.Status.State == workload.Running || w.Status.State == workload.Stopped):
		return o, nil // the leader says whether that is by this recovery
	case !known && o.Off == "":
		return o, errs.New(errs.Refused, "%s may still run in the cluster that wrote its points", name).
			WithNext("drover list points %s --from %s shows its host under FROM; see that this is off, and add --off HOST --reason TEXT", name, f.target)
	}
	opened, err := f.unwrap(ctx, c, name, o.Point)
	if err != nil {
		return o, err
	}
	var point api.Point
	say, req := a.sayFetches(), api.FetchRequest{PointChoice: api.PointChoice{Point: o.Point, From: f.target, Keys: opened.Keys}, To: o.To}
	if err := c.FetchPoint(ctx, name, req, func(now api.Fetching) error { point = now.Point; return say(now) }); err != nil {
		return o, err
	}
	if f.key != nil {
		take := api.TakeOverRequest{Keys: opened.Keys}
		if !known {
			take.Off, take.Reason = []string{o.Off}, o.Reason
		}
		if json.Unmarshal(opened.Protection, &take.Protection) != nil {
			take.Protection = nil // the leader says that it is not protected
		}
		done, err := c.TakeOver(ctx, name, take)
		if err != nil {
			return o, err
		}
		for _, note := range done.Notes {
			a.Say("note: %s", note)
		}
	}
	o.To, o.Point = point.Host, point.Time
	return o, nil
}
