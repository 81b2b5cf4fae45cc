package main

import (
	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/retention"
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
