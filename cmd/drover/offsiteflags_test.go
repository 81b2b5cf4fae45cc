package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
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

func TestNoOffsiteCopyEndsOrShrinksUnasked(t *testing.T) {
	was := &workerapi.Offsite{Target: "/far", Keep: retention.Rule{{For: time.Hour}}}
	for _, now := range []*workerapi.Offsite{nil, {Target: "/far"}} {
		if _, err := offsiteLoss("db", was, now, func(string) bool { return false }); err == nil {
			t.Errorf("%+v is not refused", now)
		}
		if note, err := offsiteLoss("db", was, now, func(string) bool { return true }); note == "" || err != nil {
			t.Errorf("%+v, which was asked for, says %q: %v", now, note, err)
		}
	}
	if note, err := offsiteLoss("db", was, was, func(string) bool { return false }); note != "" || err != nil {
		t.Errorf("no change says %q: %v", note, err)
	}
	own := &api.Protection{Offsite: &workerapi.Offsite{Target: "/far"}}
	if set := merged(own, api.Protection{Offsite: was}); !set.Offsite.Keep.Covers(was.Keep) || len(own.Offsite.Keep) > 0 {
		t.Errorf("a set gets %+v", set.Offsite)
	}
}
