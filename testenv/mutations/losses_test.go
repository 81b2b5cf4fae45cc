package mutations

const takers = "worker/service/points.go"

// switchedFaults are faults by which drover has lost data or stayed down while health was ok.
var switchedFaults = []switched{
	// The race took about 600 orders to happen. So the first three edits widen it: a move overlooks a protection until that
	// has a point, and the point waits a while for a move and its dump. The others take the defences away.
	{"a restore point thaws the source of a move", []edit{
		{"worker/protection/guard.go", "if w.name != name {", "if w.name != name || FAULT && w.status.Newest.IsZero() {"},
		{takers, "\town := &turn{", "\tfor i := 0; FAULT && t.First() && i < 400 && !t.svc.Record().IsSource(); i++ { time.Sleep(10 * time.Millisecond) }\n\town := &turn{"},
		{takers, "\tvar m snapshot.Manifest\n", "\tfor FAULT && t.svc.Record().IsSource() && !freezer.Frozen(t.Record.Place.Cgroup) { time.Sleep(10 * time.Millisecond) }\n" +
			"\tif FAULT && t.svc.Record().IsSource() { time.Sleep(500 * time.Millisecond) }\n\tvar m snapshot.Manifest\n"},
		{"worker/service/dump_interrupted.go", "MayChange(what); err != nil {", "MayChange(what); err != nil && !FAULT {"},
		{"worker/keeper/dump_owner.go", `if holder == "" || `, `if FAULT || holder == "" || `},
		{"worker/move/live_hold.go", "\ts := l.src\n", "\tif FAULT { return }\n\ts := l.src\n"}},
		drawing{"db", "^migrate: .*1s$|^protect: .*detach", 45,
			`by eve`, "60s"}, "1: db executes on"},
	{"a rollback discards acknowledged writes", []edit{{stays, "\treturn said.Unchanged\n", "\treturn FAULT || said.Unchanged\n"}},
		drawing{"web,store", "^crash-in-probation: web", 2, `crash-in-probation`, "60s"}, "2: .* has lost"},
	{"a crash's successor replaces the last point", []edit{{"worker/points/epochs.go",
		"retention.SameTree(p.Time, p.Started, later.Started)", "(FAULT || retention.SameTree(p.Time, p.Started, later.Started))"}},
		drawing{"memo", "^crash: memo$|^label service", 2,
			`crash`, "60s"}, "8: memo has lost its memory"},
	{"a mover erases a memory", []edit{{"coordinator/moves/rights.go", "if p.Role != pki.RoleOperator || ", "if FAULT || p.Role != pki.RoleOperator || "}},
		drawing{"memo", "^mover", 2,
			`migrate[^;]*cold`, "60s"}, "2: memo has lost"},
	{"a restored backup undoes an update", []edit{{"coordinator/record/rebuild.go",
		"spec = spec.Revised(w.Spec)", "if spec = spec.Revised(w.Spec); FAULT { spec = w.Spec }"}},
		drawing{"cache", "^update: .*env|^cluster restore: 7s", 2,
			`^0s cluster.*;[45]\d\dms update[^;]*\d;`, "60s"}, "9: cache runs with .* and its spec has"},
	{"an unknown end counts as finished", []edit{{restartEnds, "workload.End {\n\tif !exit.Known {", "workload.End {\n\tif !exit.Known && !FAULT {"},
		{"worker/service/startup.go", "\tsvc.afterSoftRebootLocked(ctx)\n", "\tif !FAULT { svc.afterSoftRebootLocked(ctx) }\n"}},
		drawing{"memo", "^soft-reboot: @|^crash: memo with", 2,
			`^0s soft.*crash`, "60s"}, "3: health is ok, and memo does not answer; it is exited"},
	{"a cold move stops a dependent unit", []edit{
		{supervisors + "cold.go", "len(others) == 0 {", "len(others) == 0 || FAULT {"}, {restartEnds, `StoppedWith.value != "":`, `StoppedWith.value != "" && !FAULT:`}},
		drawing{"web,store", "^migrate: .*alone", 1,
			`cold;`, "60s"}, "3: health is ok, and web does not answer; it is exited"},
	{"a cold move kills a program that could not save", []edit{{"worker/service/move_cold_stop.go", "if err := src.stopAndWait(ctx, r); err != nil {",
		`if err := src.stopAndWait(ctx, r); FAULT && errors.Is(err, errStillRuns) { return "", src.group().Kill(ctx) } else if err != nil {`}},
		drawing{"draft", "^full-disk: @draft data|^migrate: draft --to ~draft --mode cold$", 2, // a full state disk ends the move before the stop
			`^0s full-disk[^;]*7s;[1-3]\d\dms migrate.*cold;`, "3m"}, "2: draft has lost"},
	{"a maintenance causes a failover", []edit{{"coordinator/recovery/outages.go", `case o.Maintenance == "", `, `case FAULT, o.Maintenance == "", `}},
		drawing{"cache", "^update: cache --fallback stay|^cordon: ~cache ~|^maintain: @cache .*firmware", 3,
			`^0s update[^;\[]*;[^;]*cordon[^;\[]*;(9\d\dms|1\.\d+s) maintain.*300ms;`, "90s"},
		"2: cache has lost writes by a failover"},
	{"a firewall's reload lifts the fence of a stale copy", []edit{
		{"worker/agent.go", "\tdefer a.services.KeepNetwork(ctx)()\n", "\tif !FAULT { defer a.services.KeepNetwork(ctx)() }\n"},
		{"worker/network/address/held.go", "err != nil || !a.canReturn()", "err != nil || FAULT || !a.canReturn()"}},
		drawing{"web,store", "^migrate: web .*source-final|^firewall-reload: all 7s", 2,
			`^0s migrate[^;]*stopped;[45]\d\dms firewall`, "60s"}, "1: 2 links answer for the address of web"},
	{"a package's script fails on a former host", []edit{
		{supervisors + "cold.go", "return fmt.Sprintf(disarmed, dropIn(unit))",
			`return strings.Replace(fmt.Sprintf(disarmed, dropIn(unit)), "Condition", map[bool]string{false: "Condition", true: "Assert"}[FAULT], 1)`},
		{supervisors + "cold.go", "import (\n", "import (\n\t\"strings\"\n"},
		{supervisors + "guard.go", "return !u.loaded || ", "return FAULT || !u.loaded || "}},
		drawing{"web,store", "^migrate: web --to ~web --probation 300ms$|^package-upgrade", 2,
			`^0s package-upgrade: (beta|gamma);[^;]*migrate.*300ms;`, "60s"}, "10: a package's start of"}, // on its hosts, the upgrade could fail the move
	{"a removed host cannot join again", []edit{{"cmd/drover/cmd_join.go", "case membership == setup.IsMember:", "case FAULT, membership == setup.IsMember:"}},
		drawing{"draft", "^rm host", 1,
			``, "60s"}, "9: .* has joined, and is no member"},
}
