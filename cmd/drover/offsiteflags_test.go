package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/reason"
	workerapi "drover/worker/api"
)

func TestOffsiteFlagsChangeOnlyWhatTheyName(t *testing.T) {
	has := &workerapi.Offsite{Target: "/far", Every: time.Hour}
	for _, c := range []struct {
		old  *workerapi.Offsite
		args []string
		want string
	}{
		{nil, nil, "<nil>"},
		{nil, []string{"--offsite", "s3://backups/x"}, "&{s3://backups/x 5m0s 24x1h,7x1d}"},
		{nil, []string{"--offsite-every", "1m"}, "error"},
		{has, nil, "&{/far 1h0m0s }"},
		{has, []string{"--offsite", "/other"}, "&{/other 1h0m0s }"},
		{has, []string{"--offsite-keep", "7x1d"}, "&{/far 1h0m0s 7x1d}"},
		{has, []string{"--offsite", "none"}, "<nil>"},
		{has, []string{"--offsite", ""}, "error"},
		{has, []string{"--offsite-every", "0s"}, "error"},
	} {
		var f offsiteFlags
		cmd, p := &cobra.Command{}, api.Protection{Offsite: c.old}
		f.add(cmd)
		got := "error"
		if cmd.ParseFlags(c.args) == nil && f.parse(cmd) == nil && f.apply(&p, cmd.Flags().Changed) == nil {
			got = fmt.Sprint(p.Offsite)
		}
		if got != c.want {
			t.Errorf("%q makes %s of %v", c.args, got, c.old)
		}
	}
}

func TestOnlyAFailureOfTheFirstOffsiteCopyEndsTheWaitForAPoint(t *testing.T) {
	w := api.Workload{Protection: &api.Protection{}, Offsite: &workerapi.OffsiteStatus{}, Reasons: []reason.Reason{{Code: reason.OffsiteFailing}}}
	if noPoint(w) == nil {
		t.Error("it waits for a copy that fails")
	}
	if w.Offsite.Newest = time.Now(); noPoint(w) != nil {
		t.Error("a later outage fails the command")
	}
}
