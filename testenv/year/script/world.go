package script

// world lists what happens without drover being asked. A last argument $D says how long it lasts.
var world = []Event{
	event(Fault, "crash", 12, "$W"),
	event(Fault, "service-restart", 10, "$A"),
	event(Fault, "stray-start", 6, "$U"),
	event(Fault, "package-upgrade", 8, "{$H|$H|all}"),
	event(Fault, "reboot", 6, "$H"),
	event(Fault, "power-cut", 8, "{$H|$H|$H|$C} $D"),
	event(Fault, "dead-host", 5, "$H"),
	event(Disaster, "blackout", 2, "$D"),
	event(Fault, "partition", 6, "{$H|$H|$C} $D"),
	event(Fault, "full-disk", 5, "{$H|$H|$H|$C} $D"),
	event(Fault, "damaged-point", 6, "$S"),
	event(Fault, "clock-step", 4, "{$H|$H|$C} {1h|-1h} $D"),
	event(Fault, "killed-daemon", 10, "{$H|$H|$H|$C}"),
	event(Disaster, Upgrade, 2, ""),
}

// Upgrade is the event that installs the present drover on all hosts in turn. A script whose first step it is begins with
// the last release.
const Upgrade = "upgrade"
