package mutations

// switchedFaults are faults by which drover has lost data or stayed down while health was ok.
var switchedFaults = []switched{
	{"a crash's successor replaces the last point", []edit{{"worker/internal/snapshot/points/epochs.go",
		"retention.SameTree(p.Time, p.Started, later.Started)", "(FAULT || retention.SameTree(p.Time, p.Started, later.Started))"}},
		drawing{"memo", "^crash: memo$|^migrate: memo --to ~memo --probation 300ms$", 5, 3, "60s"}, "8: memo has lost its memory"},
	{"a mover erases a memory", []edit{{"coordinator/internal/moves/rights.go", "if p.Role != pki.RoleOperator || ", "if FAULT || p.Role != pki.RoleOperator || "}},
		drawing{"memo", "^mover", 1, 3, "60s"}, "2: memo has lost"},
	{"a restored backup undoes an update", []edit{{"coordinator/record/rebuild.go",
		"spec = spec.Revised(w.Spec)", "if spec = spec.Revised(w.Spec); FAULT { spec = w.Spec }"}},
		drawing{"cache", "^update: .*env|^cluster restore: 7s", 53, 2, "60s"}, "9: cache runs with .* and its spec has"},
	{"a recovery takes a published port from another workload", []edit{
		{"coordinator/record/revisions.go", "if s.FormatNow() < RevisionsFormat {", "if FAULT || s.FormatNow() < RevisionsFormat {"},
		{"coordinator/record/revisions.go", `other := holders[claim]; other != "" {`, `other := holders[claim]; other != "" && !FAULT {`},
		{"worker/agent/services.go", "} else if err == nil {\n\t\ts.a.guard.Hurry", "} else if err == nil && !FAULT {\n\t\ts.a.guard.Hurry"}},
		drawing{"cache,memo", "^port-handover|^recover: cache stopped$", 93, 3, "60s"}, "9: port 6400 is published for cache and memo"},
	{"new off-site points use archived objects", []edit{{"worker/internal/snapshot/points/upload_task.go",
		"\tfound, err := u.far.Probe(", "\tif FAULT { return nil }\n\tfound, err := u.far.Probe("}},
		drawing{"job", "^bad-bucket", 3, 1, "120s"}, "3: health is ok, and the newest off-site point"},
	{"an unknown end counts as finished", []edit{{ends, "workload.End {\n\tif !exit.Known {", "workload.End {\n\tif !exit.Known && !FAULT {"},
		{"worker/workloads/follow.go", "\th.afterSoftReboot(ctx, e)\n", "\tif !FAULT { h.afterSoftReboot(ctx, e) }\n"}},
		drawing{"memo", "^soft-reboot: @|^crash: memo with", 7, 2, "60s"}, "3: health is ok, and memo does not answer; it is exited"},
	{"a cold move stops a dependent unit", []edit{
		{supervisors + "cold.go", "len(others) == 0 {", "len(others) == 0 || FAULT {"}, {ends, `with != "" {`, `with != "" && !FAULT {`}},
		drawing{"web,store", "^migrate: .*alone", 1, 1, "60s"}, "3: health is ok, and web does not answer; it is exited"},
	{"a cold move kills a program that could not save", []edit{{"worker/workloads/cold_stop.go", "if err := l.outlive(ctx, r); err != nil {",
		`if err := l.outlive(ctx, r); FAULT && errors.Is(err, errStillRuns) { return "", l.group().Kill(ctx) } else if err != nil {`}},
		drawing{"draft", "^full-disk: @draft (data|both)|^migrate: draft --to ~draft --mode cold$", 87, 2, "3m"}, "2: draft has lost"},
	{"a maintenance causes a failover", []edit{{"coordinator/failover/planned.go", `case o.Maintenance == "", `, `case FAULT, o.Maintenance == "", `}},
		drawing{"cache", "^update: cache --fallback stay|^cordon: ~cache ~|^maintain: @cache .*firmware", 25, 3, "90s"},
		"2: cache has lost writes by a failover"},
	{"a firewall's reload lifts the fence of a stale copy", []edit{
		{"worker/agent/agent.go", "\tdefer a.keepNetwork(ctx)()\n", "\tif !FAULT { defer a.keepNetwork(ctx)() }\n"},
		{"worker/internal/network/address/held.go", "err != nil || !a.canReturn()", "err != nil || FAULT || !a.canReturn()"}},
		drawing{"web,store", "^migrate: web .*source-final|^firewall-reload: all 7s", 23, 2, "60s"}, "1: 2 links answer for the address of web"},
	{"a package's script fails on a former host", []edit{
		{supervisors + "cold.go", "return fmt.Sprintf(disarmed, dropIn(unit))",
			`return strings.Replace(fmt.Sprintf(disarmed, dropIn(unit)), "Condition", map[bool]string{false: "Condition", true: "Assert"}[FAULT], 1)`},
		{supervisors + "guard.go", "return !u.loaded || ", "return FAULT || !u.loaded || "}},
		drawing{"web,store", "^migrate: web --to ~web --probation 300ms$|^package-upgrade", 3, 2, "60s"}, "10: a package's start of"},
	{"a removed host cannot join again", []edit{{"cmd/drover/cmd_join.go", "case standing == setup.IsMember:", "case FAULT, standing == setup.IsMember:"}},
		drawing{"draft", "^host rm", 1, 1, "60s"}, "9: .* has joined, and is no member"},
}
