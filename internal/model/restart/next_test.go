package restart

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/internal/model/workload"
)

// change is one difference from the zero State, or from the state before an event.
type change func(*State)

func all(changes ...change) change {
	return func(s *State) {
		for _, c := range changes {
			c(s)
		}
	}
}

func command(s *State)   { s.Tree, s.Policy = workload.Running, workload.OnFailure }
func unit(s *State)      { s.Tree, s.Managed, s.IsUnit = workload.Running, true, true }
func fenced(s *State)    { s.Tree = workload.Fenced }
func lost(s *State)      { s.Tree = workload.Lost }
func rebooted(s *State)  { s.Rebooted = true }
func handled(s *State)   { s.BootHandled = true }
func pinned(s *State)    { s.Pinned = true }
func disarmed(s *State)  { s.Disarmed = true }
func rearmDue(s *State)  { s.RearmDue = true }
func staysDown(s *State) { s.StaysDown = true }
func movingIn(s *State)  { s.MovingIn = true }
func movingOut(s *State) { s.MovingOut = true }
func startDue(s *State)  { s.StartDue = true }
func started(s *State)   { s.StartDue = false }
func asks(s *State)      { s.AsksToStart = true }
func addressed(s *State) { s.HasAddress = true }
func stopping(s *State)  { s.StopReason = ByOrder }
func givenUp(s *State)   { s.StopReason = Relinquished }
func ordered(s *State)   { s.StopReason, s.RestartOrdered = ByOrder, true }
func delayed(s *State)   { s.Delay = workload.FirstDelay }
func comesBack(s *State) { s.setRestarting(true) }
func staysOver(s *State) { s.setRestarting(false) }
func unchanged(*State)   {}

func ended(cause workload.Cause, detail string) change {
	return func(s *State) { s.Tree, s.End = workload.Exited, &workload.End{Cause: cause, Detail: detail} }
}

func TestWhatFollowsFromEachEvent(t *testing.T) {
	var (
		yes, no      = Is(true), Is(false)
		zero, killed = Exit{Known: true}, Exit{Known: true, Signal: 9}
		silent       = Is[*ManagerStatus](nil)
		crashed      = ended(workload.Crashed, "exit status unknown")
		wentDown     = all(ended(workload.HostDown, ""), lost)
		now          = time.Unix(1e9, 0)
		failedStart  = ManagerStatus{Failure: "exit-code", Began: now}
	)
	for _, c := range []struct {
		what   string
		before change
		event  Event
		do     Action
		after  change
	}{
		{"an end may be a shutdown", command, TreeEnded{}, AskShutdown, unchanged},
		{"an ordered stop needs no questions", all(unit, stopping), TreeEnded{}, Save, ended(workload.StoppedBy, "")},
		{"a crashed command restarts after a delay", command, TreeEnded{ShuttingDown: no}, Save, all(crashed, comesBack, delayed)},
		{"an ordered restart has no delay", all(command, ordered), TreeEnded{}, Save, all(ended(workload.Restarted, ""), comesBack)},
		{"the kernel has killed it", command, TreeEnded{Exit: killed, OutOfMemory: true, ShuttingDown: no}, Save,
			all(ended(workload.Crashed, "out of memory"), comesBack, delayed)},
		{"a recovery without memory has failed", command, TreeEnded{Exit: killed, FillFailure: "EIO", ShuttingDown: no}, Save,
			all(ended(workload.Killed, "EIO"), lost)},
		{"a move without memory is not lost", command, TreeEnded{Exit: killed, FillFailure: "EIO", Migrated: true, ShuttingDown: no}, Save,
			ended(workload.Killed, "EIO")},
		{"nothing follows a fenced tree", all(unit, fenced, disarmed), TreeEnded{}, Save, all(ended(workload.StoppedBy, ""), givenUp, staysDown)},
		{"a service's manager knows more", unit, TreeEnded{ShuttingDown: no}, AskManager, unchanged},
		{"a crashed service keeps its address, and is rearmed", all(unit, addressed, disarmed), TreeEnded{ShuttingDown: no, Manager: silent}, Save,
			all(crashed, rearmDue, func(s *State) { s.AddressHeld = true })},
		{"one that moves in waits for the verdict", all(unit, addressed, disarmed, movingIn), TreeEnded{ShuttingDown: no, Manager: silent}, Save, crashed},
		{"a clean end may be another unit's doing", unit, TreeEnded{Exit: zero, ShuttingDown: no, Manager: silent}, AskDependencies, unchanged},
		{"an end with another unit is a crash", unit, TreeEnded{Exit: zero, ShuttingDown: no, Manager: silent, StoppedWith: Is("db")}, Save,
			ended(workload.Crashed, "systemd has stopped it with db")},
		{"a unit that has ended for a restart is started by its manager", all(unit, ordered, disarmed), TreeEnded{}, Save,
			all(ended(workload.Restarted, ""), comesBack, startDue, rearmDue, func(s *State) { s.StopReason, s.RestartOrdered = "", false })},
		{"a stop that fails gives the unit back", all(unit, ordered, disarmed, staysDown), StopFailed{MayStillEnd: true}, Save,
			all(rearmDue, func(s *State) { s.StopReason, s.RestartOrdered, s.StaysDown, s.StopPending = "", false, false, true })},
		{"a unit may come back after a shutdown", unit, TreeEnded{ShuttingDown: yes}, AskEnabled, unchanged},
		{"an enabled unit does", unit, TreeEnded{ShuttingDown: yes, Enabled: yes}, Save, all(wentDown, comesBack)},
		{"a pin expires in a shutdown", all(unit, pinned), TreeEnded{ShuttingDown: yes, Enabled: no}, ExpirePin, unchanged},
		{"a unit that can still start is not lost", all(unit, pinned), TreeEnded{ShuttingDown: yes, Enabled: no, PinExpired: no}, Save,
			all(ended(workload.HostDown, ""), rearmDue)},

		{"a pin was written but not recorded", unit, ServiceInspected{HasPin: true}, Save, pinned},
		{"a drop-in was recorded but not written", all(unit, disarmed), ServiceInspected{}, Disarm, unchanged},
		{"a boot may have started that unit", all(unit, disarmed, crashed, rebooted), ServiceInspected{}, DisarmAndStop, unchanged},
		{"a new worker finishes a restart", all(command, ordered), WorkerRestarted{TreeLives: true}, FinishRestart, unchanged},
		{"a new worker cancels a stop", all(unit, stopping, disarmed, staysDown), WorkerRestarted{TreeLives: true}, Save,
			func(s *State) { s.StopReason, s.StaysDown, s.RearmDue = "", false, true }},
		{"a reboot rearms a unit", all(unit, disarmed, rebooted), LostInReboot{}, Save, all(wentDown, rearmDue)},
		{"a reboot rearms no source", all(unit, disarmed, rebooted, movingOut), LostInReboot{}, Save, wentDown},
		{"a reboot rearms no target", all(unit, disarmed, rebooted, movingIn), LostInReboot{}, Save, wentDown},
		{"a reboot rearms no pinned unit", all(unit, disarmed, rebooted, pinned), LostInReboot{}, Save, wentDown},
		{"an abandoned source gives up", all(command, rebooted), LostInReboot{Abandoned: true}, Save, all(wentDown, givenUp)},
		{"a unit starts after a boot", all(unit, wentDown, rebooted), HostBooted{Enabled: true}, Save, all(handled, comesBack, startDue)},
		{"a pinned unit asks first", all(unit, wentDown, rebooted, pinned), HostBooted{Enabled: true}, Save, all(handled, comesBack, asks)},
		{"a command asks first", all(command, wentDown, rebooted), HostBooted{}, Save, all(handled, comesBack, asks)},

		{"nobody waits for a stopped command", all(command, crashed, stopping), Tick{}, Nothing, unchanged},
		{"a restart waits for its delay", all(command, crashed, delayed), Tick{}, Wait, unchanged},
		{"a restart waits for the end of a move", all(command, crashed, func(s *State) { s.InProbation = true }), Tick{}, Wait, unchanged},
		{"a command may have a lease", all(command, crashed), Tick{}, AskLease, unchanged},
		{"a restart waits for the lease's end", all(command, crashed), Tick{Leased: yes}, Wait, unchanged},
		{"a command restarts", all(command, crashed, delayed), Tick{Now: now, Leased: no}, StartCommand, unchanged},
		{"a failed start is a crash", all(command, crashed), StartFailed{Why: "ENOENT"}, Save,
			all(ended(workload.Crashed, "its start has failed: ENOENT"), comesBack, delayed)},
		{"a unit is rearmed first", all(unit, crashed, disarmed, rearmDue), Tick{}, Wait, unchanged},
		{"a missed restart becomes due", all(unit, crashed, disarmed, rearmDue), Rearmed{Policy: "always"}, Save,
			all(startDue, func(s *State) { s.Service = Service{} })},
		{"also one that is missed in the hand-over", all(unit, disarmed, rearmDue), Rearmed{Policy: "on-failure", Unrecorded: Is(Exit{Known: true, Code: 1})}, Save,
			all(startDue, func(s *State) { s.Service = Service{} })},
		{"but not if the policy asks for none", all(unit, disarmed, rearmDue), Rearmed{Policy: "on-failure", Unrecorded: Is(Exit{Known: true})}, Save,
			func(s *State) { s.Service = Service{} }},
		{"an armed unit is polled", all(unit, crashed), Tick{}, PollManager, unchanged},
		{"its manager is idle", all(unit, crashed, addressed), ManagerPolled{}, Nothing, unchanged},
		{"the address comes before the start", all(unit, crashed, addressed, startDue), ManagerPolled{}, TakeAddress, unchanged},
		{"a start is due", all(unit, crashed, startDue), ManagerPolled{}, StartService, unchanged},
		{"the start was ordered", all(unit, crashed, startDue), ManagerPolled{Start: Is[*StartFailed](nil)}, Save, all(started, comesBack)},
		{"the start was refused", all(unit, crashed, startDue), ManagerPolled{Start: Is(&StartFailed{Why: "masked"})}, Save,
			all(started, ended(workload.Crashed, "masked"))},
		{"a start that missed its address is repeated", all(unit, crashed), ManagerPolled{Now: now, AddressTakenAt: now, Manager: failedStart},
			StartService, unchanged},
		{"the manager has a new tree", all(unit, crashed), ManagerPolled{Manager: ManagerStatus{Up: true}}, AttachTree, unchanged},
		{"that tree has ended again", all(unit, crashed, comesBack), ManagerPolled{Manager: ManagerStatus{Up: true}, NoTree: true}, Save, staysOver},
		{"a container may have a new ID", all(unit, crashed), ManagerPolled{MayBeRecreated: true}, AttachTree, unchanged},
		{"a stop overtakes a restart", all(unit, ended(workload.Restarted, ""), comesBack), ManagerPolled{}, Save, ended(workload.StoppedBy, "")},

		{"an order starts a command", all(command, crashed, givenUp), StartOrdered{}, StartCommand, func(s *State) { s.StopReason = "" }},
		{"an order rearms a unit", all(unit, wentDown, pinned), StartOrdered{}, Save, all(ended(workload.HostDown, ""), comesBack, startDue, rearmDue)},
		{"a stop acknowledges a crash", all(command, crashed), StopOrdered{}, Nothing, all(func(s *State) { s.Last = s.End }, ended(workload.StoppedBy, ""))},
		{"a unit is given up", all(unit, crashed, comesBack, startDue), Retired{Relinquished}, DisarmAndStop, all(givenUp, staysOver, started)},
		{"it was given up halfway", all(unit, crashed, givenUp, disarmed), Retired{Relinquished}, DisarmAndStop, unchanged},
		{"it was given up before", all(unit, crashed, givenUp, disarmed, staysDown), Retired{ByOrder}, Nothing, unchanged},
		{"a new policy revives nothing", all(command, crashed), PolicyChanged{}, Save, stopping},
		{"a target's manager gets the unit", all(unit, disarmed, movingIn), MovedIn{}, Save, all(rearmDue, func(s *State) { s.MovingIn = false })},
		{"a workload lives elsewhere", all(unit, disarmed), MovedOn{}, Save, all(givenUp, staysDown)},
		{"a rebooted source gets its unit back", all(unit, wentDown, rebooted, disarmed, movingOut), RolledBack{}, Save, rearmDue},
		{"a pinned one does not", all(unit, wentDown, rebooted, disarmed, movingOut, pinned), RolledBack{}, Nothing, unchanged},
		{"a cold source starts again", command, ColdRolledBack{}, Save, all(ended(workload.Restarted, ""), comesBack, ordered)},
		{"an abandoned one does not", command, ColdRolledBack{Abandoned: true}, Save, all(ended(workload.StoppedBy, ""), givenUp)},
	} {
		var before, original, want State
		c.before(&before)
		c.before(&original)
		all(c.before, c.after)(&want)
		if e, ok := c.event.(TreeEnded); ok && c.do == Save {
			want.Exit = e.Exit
		}
		got, do := Next(before, c.event)
		if diff := cmp.Diff(want, got, sameSpec); diff != "" || do != c.do {
			t.Errorf("%s: the action is %q, want %q; state (-want +got):\n%s", c.what, do, c.do, diff)
		}
		if !cmp.Equal(before, original, sameSpec) {
			t.Errorf("%s: Next has changed its argument", c.what)
		}
	}
}

var sameSpec = cmp.Comparer(func(a, b *workload.Spec) bool { return a == b })
