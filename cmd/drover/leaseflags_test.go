package main

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestLeaseFlagsChangeOnlyWhatTheyName(t *testing.T) {
	const refused = -1
	for _, c := range []struct {
		args      string
		old, want time.Duration
	}{
		{"", 0, 0},
		{"", time.Minute, time.Minute},
		{"--auto", 0, lease.Default},
		{"--auto", time.Minute, time.Minute},
		{"--auto --lease 2s", time.Minute, 2 * time.Second},
		{"--auto=false", time.Minute, 0},
		{"--lease 5s", 0, refused},
		{"--auto --lease 0s", 0, refused},
		{"--auto --lease 6m", 0, refused},
	} {
		cmd, flags, p := &cobra.Command{}, leaseFlags{}, api.Protection{}
		flags.add(cmd)
		if cmd.ParseFlags(strings.Fields(c.args)) != nil || flags.apply(&p) != nil {
			p.Lease = refused
		} else {
			keepLease(&p, &api.Protection{Lease: c.old}, cmd.Flags().Changed)
		}
		if p.Lease != c.want {
			t.Errorf("%q after %s: %s, want %s", c.args, c.old, p.Lease, c.want)
		}
	}
}

func TestProtectWaitsUntilTheLeaseIsConfirmedOrRefused(t *testing.T) {
	w := api.Workload{Protection: &api.Protection{}, Lease: &lease.Lease{}}
	if w.Status.Points = (&workload.Points{Newest: longAgo}); awaited(w) {
		t.Error("it does not wait for the lease")
	}
	if w.Reasons = []reason.Reason{{Code: reason.LeaseRefused}}; noPoint(w) == nil {
		t.Error("a refusal is no error")
	}
}
