package workload

import "testing"

func TestWhenAHostMayStartTheNextTree(t *testing.T) {
	crashed, finished := &End{Cause: Crashed}, &End{Cause: Finished}
	for _, c := range []struct {
		what string
		s    Standing
		want bool
	}{
		{"a command has crashed", Standing{State: Exited, SameBoot: true, End: crashed, Policy: OnFailure}, true},
		{"it has finished", Standing{State: Exited, SameBoot: true, End: finished, Policy: OnFailure}, false},
		{"it has no policy", Standing{State: Exited, SameBoot: true, End: crashed}, false},
		{"it was stopped or ceded", Standing{State: Exited, SameBoot: true, End: crashed, Policy: Always, Stopping: true}, false},
		{"it was stopped for a restart", Standing{State: Exited, SameBoot: true, Stopping: true, Again: true}, true},
		{"its host has booted", Standing{State: Exited, End: crashed, Policy: Always, Again: true}, false},
		{"its host shuts down", Standing{State: Lost, SameBoot: true, End: &End{Cause: HostDown}, Policy: Always}, false},

		{"a unit runs", Standing{Service: true, State: Running, SameBoot: true}, false},
		{"it has ended", Standing{Service: true, State: Exited, SameBoot: true}, true},
		{"its host has booted", Standing{Service: true, State: Lost}, true},
		{"it is pinned", Standing{Service: true, State: Exited, SameBoot: true, Pinned: true}, true},
		{"it is pinned, and its host has booted", Standing{Service: true, State: Exited, Pinned: true}, false},
		{"it is pinned, and its host shuts down", Standing{Service: true, State: Lost, SameBoot: true, Pinned: true}, false},
		{"it is disarmed", Standing{Service: true, State: Exited, SameBoot: true, Disarmed: true}, false},
		{"it is about to be rearmed", Standing{Service: true, State: Exited, SameBoot: true, Disarmed: true, Returns: true}, true},
		{"it has ended in probation", Standing{Service: true, State: Exited, SameBoot: true, Disarmed: true, Arrives: true}, true},
		{"its target has booted", Standing{Service: true, State: Lost, Disarmed: true, Arrives: true}, false},
		{"its source has booted", Standing{Service: true, State: Lost, Disarmed: true, Source: true}, true},
		{"that source has given it up", Standing{Service: true, State: Lost, Disarmed: true, Source: true, Ends: true}, false},
	} {
		if got := c.s.Armed(); got != c.want {
			t.Errorf("%s (%+v): %t", c.what, c.s, got)
		}
	}
}

func TestWhatIsToRunAfterABoot(t *testing.T) {
	for _, c := range []struct {
		what          string
		s             Standing
		enabled, want bool
	}{
		{"a command that ran", Standing{State: Lost, Policy: OnFailure}, false, true},
		{"one without a policy", Standing{State: Lost}, false, false},
		{"one that waited for its restart", Standing{State: Exited, Policy: Always, End: &End{Restarting: true}}, false, true},
		{"one that was stopped for a restart", Standing{State: Exited, Policy: Always, End: &End{Restarting: true}, Stopping: true, Again: true}, false, true},
		{"one that had ended for good", Standing{State: Exited, Policy: OnFailure, End: &End{Cause: Finished}}, false, false},
		{"one that was being stopped", Standing{State: Lost, Policy: Always, Stopping: true}, false, false},
		{"a unit that is enabled", Standing{Service: true, State: Exited}, true, true},
		{"one that is not", Standing{Service: true, State: Lost}, false, false},
		{"one that drover has stopped", Standing{Service: true, State: Exited, Ends: true}, true, false},
	} {
		if got := c.s.StartsAfterBoot(c.enabled); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}
