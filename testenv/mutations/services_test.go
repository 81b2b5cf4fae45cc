package mutations

const (
	restartState  = "internal/model/restart/state.go"
	restartBoot   = "internal/model/restart/boot.go"
	restartEnds   = "internal/model/restart/ends.go"
	restartOrders = "internal/model/restart/orders.go"
	restartStarts = "internal/model/restart/starts.go"
	serviceRecord = "coordinator/record/services.go"
	// serviceSim stands for the simulator's schedules of a service.
	serviceSim      = "services"
	serviceLeaseSim = "./testenv/sim/leasesim -run AService -schedules 20000"
)

// coldSim stands for the simulator's schedules with cold moves. No others have any.
const coldSim = "cold"

func init() { breakages = append(breakages, serviceBreakages...) }

var serviceBreakages = []breakage{
	{"service: a unit that is not pinned counts as disarmed after a boot", []edit{{restartState, "case s.PinExpired():", "case s.Rebooted || s.Tree == workload.Lost:"}}, serviceSim},
	{"service: a pinned unit does not ask after a boot", []edit{{restartState, "case s.PinExpired():", "case false:"}}, serviceSim},
	{"service: a unit that is about to be rearmed counts as disarmed", []edit{{restartState, " || s.RearmDue || ", " || "}}, serviceSim},
	{"service: a unit that a verdict may rearm counts as disarmed", []edit{{restartState, "awaitsVerdict && !s.StaysDown", "awaitsVerdict && false"}}, "./internal/model/restart"},
	{"service: a command that was relinquished is restarted", []edit{{restartState, `s.StopReason == "" && s.End != nil`, "s.End != nil"}}, serviceSim},
	{"service: a command starts after a boot without asking", []edit{{restartState, "s.Tree == workload.Exited && !s.Rebooted && (", "("}}, serviceSim},
	{"service: a boot during a restart leaves a command down", []edit{{restartState, `case s.StopReason != "" && !s.RestartOrdered:`, `case s.StopReason != "":`}}, serviceSim},
	{"service: a boot starts what was stopped", []edit{{restartState, `case s.StopReason != "" && !s.RestartOrdered:`, "case false:"}}, "./internal/model/restart"},
	{"service: a fenced tree that dies is restarted", []edit{{restartEnds, "s.Tree == workload.Fenced && ", "false && "}}, serviceSim},
	{"service: a boot rearms what may run elsewhere", []edit{{restartBoot, "if !mayRunElsewhere && ", "if mayRunElsewhere || "}}, serviceSim},
	{"service: a unit that was given up is not disarmed", []edit{{restartOrders, "return s, DisarmAndStop", "return s, Save"}}, serviceSim},
	{"service: a start that a disarmed unit has missed is forgotten", []edit{{restartStarts, "s.Disarmed && missedStart", "false && missedStart"}}, serviceSim},
	{"service: a crash is not restarted", []edit{{"internal/model/workload/restart.go", "c == Crashed || ", ""}}, serviceSim},
	{"service: a tree that lacked its memory is restarted", []edit{{"internal/model/workload/restart.go", "c == Crashed || ", "c == Crashed || c == Killed || "}}, "./internal/model/workload"},
	{"service: a silent owner's armed end is a proof", []edit{{recovery, " && !w.MayRestart()", ""}}, serviceSim},
	{"service: the record overlooks that an end is armed", []edit{{serviceRecord, "w.Ended() && w.End.Armed", "false"}}, serviceSim},
	{"service: the record does not learn that an owner is armed again", []edit{{lives, " || said.Armed != known.Armed", ""}}, "./coordinator/services"},
	{"service: a word about an armed owner is not needed again", []edit{{recovered, " || was.End != nil && was.MayRestart()", ""}}, "./coordinator/record"},
	{"service: a host that is back stays armed", []edit{
		{lives, "st.State == workload.Exited && st.Spec.Traits().Restarts", "false"},
		{lives, "st.State == workload.Exited && st.Restartable && w.Owner != host", "false"}}, serviceSim},
	{"service: an owner that has missed an epoch is not started", []edit{{lives, "st.Epoch <= w.Epoch &&", "st.Epoch == w.Epoch &&"}}, serviceSim},
	{"service: a host that never took over starts on its old files", []edit{{recovered, "w.FilesUnsure = true", "w.FilesUnsure = false"}}, serviceSim},
	{"service: such a host is started when it asks", []edit{{lives, " && !w.FilesUnsure", ""}}, "./coordinator/services"},
	{"service: held output starts on the owner's disk", []edit{{lives, " && (w.Protection == nil || !w.Protection.HoldOutput)", ""}}, "./coordinator/services"},
	{"service: the record never learns of the next tree", []edit{
		{lives, "case w.Life != record.Starting && follows(w, st):", "case false:"},
		{lives, "w.Life != record.Started && now.Sub(w.Since) > status.ReportDelay", "false"}}, serviceSim},
	{"service: a late report hides an end for ever", []edit{{lives, " && now.Sub(w.Since).Abs() <= status.ReportDelay", ""}}, "./coordinator/services"},
	{"service: an end of an earlier epoch is a proof", []edit{{lives, "end.Armed, st.End = true, &end", "st.End = &end"}}, "./coordinator/services"},
	{"service: a target does not hand its tree to the supervisor", []edit{{programs, "endTarget  = Program{DropImages}", "endTarget  = Program{}"}}, serviceSim},
	{"service: a source is not disarmed", []edit{{programs, "Copying  = Program{Disarm, Copy}", "Copying  = Program{Copy}"}}, serviceSim},
	{"service: rm forgets where the files are", []edit{{ownership, "\ts.leave(w)\n", ""}}, serviceSim},
	{"service: a start after a boot does not exclude a recovery", []edit{{ownership,
		"WorkloadRaise) apply(s *State, c meta) error {\n\tw, err := s.idle(r.Name, r.Epoch)", "WorkloadRaise) apply(s *State, c meta) error {\n\tw, err := s.idle(r.Name, s.Workloads[r.Name].Epoch)"}},
		serviceLeaseSim},
	{"service: a command drops its lease by itself, and restarts", []edit{{leaseTerms, " && !st.Restartable", ""}}, serviceLeaseSim},
	{"service: a unit drops its lease between two trees", []edit{{leaseTerms, " && !st.Spec.Traits().Restarts && !st.Restartable", " && st.Spec.Restart == \"\""}}, serviceLeaseSim},
	{"service: a command is never released from its lease", []edit{{leaseRecord, " && w.Spec.Traits().Restarts", ""}}, serviceLeaseSim},
	{"service: a unit that is being restarted is not failed over", []edit{{leaseRecord, "!(w.Life == Exited &&", "!(false &&"}}, "./coordinator/record"},
	{"service: failover does not wait for a host that has booted", []edit{{leaseTable, "return w.Life == record.Lost && w.End", "return false && w.End"}}, "./coordinator/recovery"},
}
