package workload

import (
	"testing"
	"time"
)

func TestTheCauseFollowsFromTheExitStatus(t *testing.T) {
	at := time.Unix(1e9, 0)
	for _, c := range []struct {
		code, signal int
		want         End
	}{
		{0, 0, End{Cause: Finished, At: at}},
		{3, 0, End{Cause: Crashed, At: at, Detail: "exit code 3"}},
		{0, 11, End{Cause: Crashed, At: at, Detail: "signal SEGV"}},
		{0, 40, End{Cause: Crashed, At: at, Detail: "signal 40"}},
	} {
		if got := OwnEnd(at, c.code, c.signal); got != c.want {
			t.Errorf("code %d, signal %d: %+v", c.code, c.signal, got)
		}
	}
}

func TestHowAnEndReads(t *testing.T) {
	for _, c := range []struct {
		end    End
		text   string
		failed bool
	}{
		{End{Cause: Finished}, "finished", false},
		{End{Cause: StoppedBy, By: "ann", Detail: "after a checkpoint"}, "was stopped by ann (after a checkpoint)", false},
		{End{Cause: Restarted}, "was stopped for a restart", false},
		{End{Cause: Crashed, Detail: "signal SEGV"}, "crashed (signal SEGV)", true},
		{End{Cause: HostDown}, "went down with its host", false},
		{End{Cause: Killed}, "was killed by drover", true},
		{End{Cause: "of a later release"}, "ended", false},
	} {
		if c.end.String() != c.text || c.end.Failed() != c.failed {
			t.Errorf("%s: %q, failed %t", c.end.Cause, &c.end, c.end.Failed())
		}
	}
}

func TestEndsAreToldApartByTheirTime(t *testing.T) {
	at := time.Unix(1e9, 0)
	var none *End
	one := &End{Cause: Crashed, At: at.UTC()}
	if !one.Same(&End{Cause: StoppedBy, At: at.In(time.FixedZone("east", 3600))}) || one.Same(&End{Cause: Crashed, At: at.Add(1)}) {
		t.Error("something other than the instant counts")
	}
	if none.Same(none) || none.Same(one) || one.Same(none) || none.Failed() || none.Restarts() {
		t.Error("an end that is not known counts as one")
	}
}
