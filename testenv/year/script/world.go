package script

// world lists what happens without drover being asked, and the procedures that are not those of one verb.
// A last argument $D says how long it lasts.
var world = []Event{
	event(Fault, "crash", 12, "$W {||with-keeper}"),
	event(Fault, "crash-in-probation", 8, "$W ~$W"),
	event(Fault, "service-restart", 10, "$A"),
	event(Fault, "stray-start", 6, "$U"),
	event(Fault, "package-upgrade", 8, "{$H|$H|all}"),
	event(Fault, "reboot", 6, "$H"),
	event(Fault, "soft-reboot", 5, "$H"),
	event(Fault, "firewall-reload", 8, "{$H|$H|all} $D"),
	event(Fault, "power-cut", 8, "{$H|$H|$H|$C} $D"),
	event(Fault, "dead-host", 5, "$H"),
	event(Disaster, "blackout", 2, "$D"),
	event(Fault, "partition", 6, "{$H|$H|$C} $D"),
	event(Fault, "full-disk", 6, "$H {state|data|both} $D"),
	event(Fault, "failing-writes", 4, "{$H|$H|$C} $D"),
	event(Fault, "bad-bucket", 6, "{archives|archives-unlisted}", "{denies|throttles|breaks} $D"),
	event(Fault, "damaged-point", 6, "$S"),
	event(Fault, "clock-step", 4, "{$H|$H|$C} {1h|-1h} $D"),
	event(Fault, "killed-daemon", 10, "{$H|$H|$H|$C}"),
	event(Fault, "lost-in-operation", 12, victims+"adopt {box|web|store}", victims+"prepare ~$W", victims+"{start|stop|restart} {$W|set/web}",
		victims+"protect $W --every 6s", victims+"{drill|recover} $S", victims+"{unprotect $W|release $A}"),
	event(Disaster, Upgrade, 2, ""),
	event(Procedure, "port-handover", 4, ""),
	event(Procedure, "mover", 5, "migrate $W --to ~$W --probation 300ms {|--mode cold|--fallback cold}", "drain $H --mode cold", "restart $W"),
}

// victims are who is killed in an operation.
const victims = "{client|leader|client+leader} "

// Upgrade is the event that installs the present drover on all hosts in turn. A script whose first step it is begins with
// the last release.
const Upgrade = "upgrade"
