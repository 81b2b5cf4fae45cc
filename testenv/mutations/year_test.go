package mutations

import (
	"flag"
	"regexp"
	"testing"
)

var year = flag.Bool("year", false, "put old faults back, and let the year of operations find them, which takes test hosts")

// TestTheYearFindsOldFaults fails for a fault that breaks none of the year's rules.
func TestTheYearFindsOldFaults(t *testing.T) {
	if !*year {
		t.Log("the old faults themselves are tried by `make soak JOB=year-faults`")
		return
	}
	tryAll(t, oldFaults)
}

const yearTest = "./testenv/year -run AYear"

var brokenRule = regexp.MustCompile(`(rule \d+ is broken: .*)`)

// drawn returns a run of the year that is narrowed to some events around a workload, so that it takes a minute.
func drawn(workload, events string) string {
	cast := workload // with all of them, a sound cluster may take longer to settle
	if workload == "web" {
		cast = "web,store"
	}
	return yearTest + " -seed 1 -patience 60s -steps 48 -cast " + cast + " -workload " + workload + " -events " + events
}

// scripted returns a run of a script in testdata, for a fault whose steps a short year seldom draws.
func scripted(cast, name string) string {
	return yearTest + " -patience 60s -cast " + cast + " -script ../mutations/testdata/" + name + ".script"
}

const (
	wholePoints = "worker/snapshot/save_portable.go"
	supervisors = "worker/driver/supervisor/"
)

// unguarded keeps a worker from noticing that a unit lacks its condition, which is for the year to find.
var unguarded = edit{supervisors + "guard.go", "return !u.loaded || ", "return true || !u.loaded || "}

// oldFaults are faults of services, restore points and patch days that drover has had.
var oldFaults = []breakage{
	{"a host that a unit has left can start it", []edit{{supervisors + "systemd.go", "ConditionPathExists=!%s", "# %s"}, unguarded},
		drawn("web", "migrate|stray-start|reboot")},
	{"a unit that was recovered elsewhere starts at boot", []edit{{supervisors + "pin.go", "ConditionPathExists=%s", "# %s"}, unguarded},
		drawn("db", "dead-host|label.workload")},
	{"a shutdown counts as the workload's own end", []edit{ // in the shutdown, and twice after the boot
		{restartEnds, "case e.ShuttingDown.value:", "case false:"},
		{restartBoot, "s.Tree, s.End = workload.Lost, &workload.End{Cause: workload.HostDown, At: e.Now}",
			"s.Tree, s.End = workload.Exited, &workload.End{Cause: workload.Finished, At: e.Now}"},
		{restartBoot, "s.Tree == workload.Lost || wasRestarting || s.IsUnit", "s.Tree == workload.Lost"}},
		scripted("db", "reboots")}, // it is protected, so only drover starts it after a boot
	{"a service lacks its address after a boot", []edit{
		{"worker/service/follow_next.go", "fo.takeAddress(ctx, r.Spec)", "error(nil)"},
		{"worker/driver/process/process.go", "h.Address(r.Spec).Attach(ctx, false)", "error(nil)"}},
		drawn("web", "power-cut|label.workload")},
	{"restore points hold no programs", []edit{
		{wholePoints, "if !r.Spec.IsContainer() {", "if false {"},
		{wholePoints, "\tm.Setup = ", "\tif true {\n\t\treturn nil\n\t}\n\tm.Setup = "},
	},
		scripted("job", "others-patched")}, // CRIU itself saves a program that was replaced on its own host
	{"a stored point is never read", []edit{{"worker/points/verify.go", "\t\tnames = k.namesLocked()\n\t}\n\ts.mu.Unlock()\n\tctx, cancel", "\t\treturn nil, func() error { s.mu.Unlock(); return nil }()\n\t}\n\ts.mu.Unlock()\n\tctx, cancel"}},
		drawn("job", "damaged-point|label.workload")},
	{"ok-to-stop overlooks the only restore points, which a drain leaves behind", []edit{
		{"coordinator/maintenances/stopcheck.go", "if len(points) > 0 {", "if false {"},
		{"coordinator/protection/orders.go", "Cordoned: h.Cordoned, ", ""},
		{"coordinator/protection/leaving.go", "checked: h.Cordoned", "checked: true"}},
		drawn("job", "ok-to-stop|label.*|operator.*|host.keep|group.rm|cluster.unmanaged")},
	{"a restart ends an adopted workload", []edit{
		{lives, "case w.Life != record.Starting && follows(w, st):", "case false:"},
		{lives, "w.Life != record.Started && now.Sub(w.Since) > status.ReportDelay", "false"}},
		drawn("box", "service-restart|ok-to-stop")},
	{"a workload that is run anew misses its data", []edit{{ownership, "\ts.leave(w)\n", ""}}, drawn("job", "rm|cordon")},
	{"a crash is not restarted, and raises no alarm", []edit{
		{"internal/model/workload/restart.go", "c == Crashed || ", ""},
		{"coordinator/status/ends.go", "\t\twhy.Code = reason.WorkloadCrashed\n", ""}},
		drawn("job", "crash|label.workload")},
	{"a crash is not restarted, and the advice is to remove the workload", []edit{
		{"internal/model/workload/restart.go", "c == Crashed || ", ""},
		{"coordinator/status/ends.go", "if !w.Spec.Traits().Sandboxed && !w.Spec.Supervised() && !end.Armed {", "if pointed = false; true {"}},
		drawn("job", "crash|label.workload")},
	{"a move parts a site, and health is ok", []edit{{"coordinator/health/decide_sets.go", "if len(members) < 2 || ", "if true || "}},
		scripted("web,store", "parted")},
}
