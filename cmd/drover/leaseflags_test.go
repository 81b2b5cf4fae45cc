package main

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/model/lease"
)

func TestALeaseNeedsAutoAndHasBounds(t *testing.T) {
	const refused = -1
	for args, want := range map[string]time.Duration{
		"": 0, "--auto": lease.Default, "--auto --lease 2s": 2 * time.Second, "--auto=false": 0,
		"--lease 5s": refused, "--auto --lease 0s": refused, "--auto --lease 6m": refused,
	} {
		cmd, flags, p := &cobra.Command{}, leaseFlags{}, api.Protection{}
		flags.add(cmd)
		if cmd.ParseFlags(strings.Fields(args)) != nil || flags.apply(&p) != nil {
			p.Lease = refused
		}
		if p.Lease != want {
			t.Errorf("%q: %s, want %s", args, p.Lease, want)
		}
	}
}
