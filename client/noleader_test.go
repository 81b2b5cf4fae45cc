package client

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

func TestAClusterWithoutALeaderSaysWhatItLacks(t *testing.T) {
	for _, c := range []struct{ code, want string }{{reason.NoMajority, "why"}, {reason.WaitsForLeader, "why"}, {reason.OlderRelease, "no coordinator leads"}} {
		silent := reason.Reason{Code: reason.CoordinatorSilent, Text: "c2 does not answer"}
		err := (&NoLeaderError{Status: api.ClusterStatus{Reasons: []reason.Reason{silent, {Code: c.code, Text: "why", Command: "what"}}}}).Why()
		if err.Error() != c.want || errs.KindOf(err) != errs.Unavailable || errs.NextOf(err) == "" {
			t.Errorf("%s: %v → %s", c.code, err, errs.NextOf(err))
		}
	}
}
