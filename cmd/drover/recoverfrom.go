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
func (a *app) sayFetches() func(api.Report) error {
	var said time.Time
	return func(r api.Report) error {
		if r.Fetching != nil && r.Fetching.Point.Offsite != "" && time.Since(said) > sayEvery {
			a.Say("%s", render.FetchText(*r.Fetching))
			said = time.Now()
		}
		return nil
	}
}

// source returns what the leader needs to recover a workload with its set, or a set, from the target. The recovery key opens
// their keys here, and is not sent.
func (f *fromFlags) source(ctx context.Context, a *app, c *cluster, name string, o api.RecoverOptions) (*api.OffsiteSource, error) {
	from := &api.OffsiteSource{Target: f.target, Keys: map[string]api.TakeOverRequest{}}
	if f.key == nil {
		return from, nil
	}
	members := []string{name}
	if !o.Alone {
		set, err := f.findSet(ctx, c, name, o.Point)
		if err != nil {
			return nil, err
		}
		for _, member := range set.missing {
			a.Say("warning: %s has no such point of %s, which is a member of the set", f.target, member)
		}
		if len(set.members) > 0 {
			members, from.Set, from.Labels = set.members, set.members, set.labels
		}
	}
	for _, member := range members {
		w, unknown := c.Workload(ctx, member)
		if w.Status.State == workload.Running || w.Status.State == workload.Stopped || unknown != nil && o.Off == "" {
			continue // the leader says why there is nothing to do
		}
		opened, err := f.unwrap(ctx, c, member, o.Point)
		if err != nil {
			return nil, err
		}
		take := api.TakeOverRequest{Keys: opened.Keys}
		if json.Unmarshal(opened.Protection, &take.Protection) != nil {
			take.Protection = nil // the leader says that it is not protected
		}
		from.Keys[member] = take
	}
	return from, nil
}
