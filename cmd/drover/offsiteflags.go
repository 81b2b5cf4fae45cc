package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// offsiteFlags are the flags of drover protect that say where points are copied to.
type offsiteFlags struct {
	workerapi.Offsite
	keep string
}

const noOffsite = "none"

func (f *offsiteFlags) add(cmd *cobra.Command) {
	flags, usual := cmd.Flags(), workerapi.DefaultOffsite()
	flags.StringVar(&f.Target, "offsite", "", "copy points to s3://BUCKET/PREFIX, or to a directory on the storing hosts; none ends that")
	configs.DurationVar(flags, &f.Every, "offsite-every", usual.Every, "interval between off-site points, 1s to 168h")
	flags.StringVar(&f.keep, "offsite-keep", usual.Keep.String(), "older points to keep off-site, as for --keep")
}

// parse checks the flags that are given.
func (f *offsiteFlags) parse(cmd *cobra.Command) (err error) {
	if f.Keep, err = retention.Parse(f.keep); err != nil {
		return badUse(cmd, "--offsite-keep: %s; try 1h, or 24x1h,7x1d", err)
	}
	given := f.Offsite
	if !cmd.Flags().Changed("offsite") || f.Target == noOffsite {
		given.Target = "/any"
	}
	return given.Check()
}

// apply sets p.Offsite, which has the present settings, to what the named flags make of them.
func (f *offsiteFlags) apply(p *api.Protection, named func(flag string) bool) error {
	now := f.Offsite
	if old := p.Offsite; old != nil {
		if !named("offsite") {
			now.Target = old.Target
		}
		if !named("offsite-every") {
			now.Every = old.Every
		}
		if !named("offsite-keep") {
			now.Keep = old.Keep
		}
	}
	if p.Offsite = &now; now.Target != "" && now.Target != noOffsite {
		return nil
	}
	if p.Offsite = nil; named("offsite-every") || named("offsite-keep") {
		return errs.New(errs.Invalid, "--offsite-every and --offsite-keep need a target").WithNext("add --offsite s3://BUCKET/PREFIX")
	}
	return nil
}

// mindOffsite tells the user which off-site copies a new protection would end or delete.
func (a *app) mindOffsite(ctx context.Context, c *cluster, name string, p api.Protection, named func(flag string) bool, force bool) error {
	w, err := c.Workload(ctx, name)
	if err != nil || w.Protection == nil {
		return err
	}
	note, err := offsiteLoss(name, w.Protection.Offsite, p.Offsite, func(flag string) bool { return force || named(flag) })
	if note != "" {
		a.Say("%s", note)
	}
	return err
}

// offsiteLoss describes what a change of the off-site settings loses. It refuses what nobody has asked for.
func offsiteLoss(name string, was, now *workerapi.Offsite, asked func(flag string) bool) (note string, err error) {
	switch {
	case was == nil:
	case now == nil && !asked("offsite"):
		err = errs.New(errs.Conflict, "--reset would end the copying of %s to %s", name, was.Target).
			WithNext("add --offsite %s to go on, or --offsite none", was.Target)
	case now == nil || now.Target != was.Target:
		note = fmt.Sprintf("%s is no longer copied to %s; the points there stay", name, was.Target)
	case now.Keep.Covers(was.Keep):
	case asked("offsite-keep"):
		note = fmt.Sprintf("the next copy deletes the off-site points of %s that only %s has kept", name, was.Keep)
	default:
		err = errs.New(errs.Conflict, "--reset would delete the off-site points of %s that only %s keeps", name, was.Keep).
			WithNext("add --offsite-keep %s to keep them, or --force", was.Keep)
	}
	return note, err
}
