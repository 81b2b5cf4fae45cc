package main

import (
	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// offsiteFlags are the flags of drover protect that say where points are copied to.
type offsiteFlags struct {
	workerapi.Offsite
	keep string
}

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
	if !cmd.Flags().Changed("offsite") || f.Target == api.NoOffsite {
		given.Target = "/any"
	}
	return given.Check()
}
