package restart

import (
	"testing"

	"drover/internal/model/workload"
)

func TestWhenAHostMayStartTheNextTree(t *testing.T) {
	crashed, finished := &workload.End{Cause: workload.Crashed}, &workload.End{Cause: workload.Finished}
	for _, c := range []struct {
		what string
		s    State
		want bool
	}{
		{"a command has crashed", State{Tree: workload.Exited, End: crashed, Policy: workload.OnFailure}, true},
		{"it has finished", State{Tree: workload.Exited, End: finished, Policy: workload.OnFailure}, false},
		{"it has no policy", State{Tree: workload.Exited, End: crashed}, false},
		{"it was stopped or relinquished", State{Tree: workload.Exited, End: crashed, Policy: workload.Always, StopReason: ByOrder}, false},
		{"it was stopped for a restart", State{Tree: workload.Exited, StopReason: ByOrder, RestartOrdered: true}, true},
		{"its host has booted", State{Tree: workload.Exited, End: crashed, Policy: workload.Always, RestartOrdered: true, Rebooted: true}, false},
		{"its host shuts down", State{Tree: workload.Lost, End: &workload.End{Cause: workload.HostDown}, Policy: workload.Always}, false},

		{"a unit runs", State{Managed: true, Tree: workload.Running}, false},
		{"it has ended", State{Managed: true, Tree: workload.Exited}, true},
		{"its host has booted", State{Managed: true, Tree: workload.Lost, Rebooted: true}, true},
		{"it is pinned", State{Managed: true, Tree: workload.Exited, Service: Service{Pinned: true}}, true},
		{"it is pinned, and its host has booted", State{Managed: true, Tree: workload.Exited, Rebooted: true, Service: Service{Pinned: true}}, false},
		{"it is pinned, and its host shuts down", State{Managed: true, Tree: workload.Lost, Service: Service{Pinned: true}}, false},
		{"it is disarmed", State{Managed: true, Tree: workload.Exited, Service: Service{Disarmed: true}}, false},
		{"it is about to be rearmed", State{Managed: true, Tree: workload.Exited, Service: Service{Disarmed: true, RearmDue: true}}, true},
		{"it has ended in probation", State{Managed: true, Tree: workload.Exited, Service: Service{Disarmed: true, MovingIn: true}}, true},
		{"its target has booted", State{Managed: true, Tree: workload.Lost, Rebooted: true, Service: Service{Disarmed: true, MovingIn: true}}, false},
		{"its source has booted", State{Managed: true, Tree: workload.Lost, MovingOut: true, Rebooted: true, Service: Service{Disarmed: true}}, true},
		{"that source has given it up", State{Managed: true, Tree: workload.Lost, MovingOut: true, Rebooted: true, Service: Service{Disarmed: true, StaysDown: true}}, false},
	} {
		if got := c.s.Armed(); got != c.want {
			t.Errorf("%s (%+v): %t", c.what, c.s, got)
		}
	}
}

func TestWhatIsToRunAfterABoot(t *testing.T) {
	for _, c := range []struct {
		what          string
		s             State
		enabled, want bool
	}{
		{"a command that ran", State{Tree: workload.Lost, Policy: workload.OnFailure, Rebooted: true}, false, true},
		{"one without a policy", State{Tree: workload.Lost, Rebooted: true}, false, false},
		{"one that waited for its restart", State{Tree: workload.Exited, Policy: workload.Always, End: &workload.End{Restarting: true}, Rebooted: true}, false, true},
		{"one that was stopped for a restart", State{Tree: workload.Exited, Policy: workload.Always, End: &workload.End{Restarting: true}, StopReason: ByOrder, RestartOrdered: true, Rebooted: true}, false, true},
		{"one that had ended for good", State{Tree: workload.Exited, Policy: workload.OnFailure, End: &workload.End{Cause: workload.Finished}, Rebooted: true}, false, false},
		{"one that was being stopped", State{Tree: workload.Lost, Policy: workload.Always, StopReason: ByOrder, Rebooted: true}, false, false},
		{"a unit that is enabled", State{Managed: true, Tree: workload.Exited, Rebooted: true}, true, true},
		{"one that is not", State{Managed: true, Tree: workload.Lost, Rebooted: true}, false, false},
		{"one that drover has stopped", State{Managed: true, Tree: workload.Exited, Rebooted: true, Service: Service{StaysDown: true}}, true, false},
	} {
		if got := c.s.StartsAfterBoot(c.enabled); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}
