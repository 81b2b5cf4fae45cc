package main

import (
	"time"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/model/lease"
)

// leaseFlags are --auto, and those that go with it.
type leaseFlags struct {
	cmd    *cobra.Command
	auto   bool
	length time.Duration
	afresh bool
}

func (f *leaseFlags) add(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().BoolVar(&f.auto, "auto", false,
		"recover it automatically; it is frozen if its host reaches neither the coordinators nor its point hosts for --lease")
	configs.DurationVar(cmd.Flags(), &f.length, "lease", lease.Default,
		"with --auto: how long it runs on a host that is cut off, 2s to 5m")
	cmd.Flags().BoolVar(&f.afresh, "or-files-only", false,
		"with --auto and --hold-output: let a recovery start it afresh on a point's files, as it does any other service")
}

// apply sets the lease of a protection as the flags say.
func (f *leaseFlags) apply(p *api.Protection) error {
	switch {
	case f.auto:
		p.Lease = f.length
	case f.cmd.Flags().Changed("lease"):
		return badUse(f.cmd, "--lease needs --auto")
	case f.afresh:
		return badUse(f.cmd, "--or-files-only needs --auto")
	}
	p.OrFilesOnly = f.afresh
	return lease.Check(f.length)
}
