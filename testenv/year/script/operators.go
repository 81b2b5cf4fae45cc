package script

import (
	"slices"
	"strings"
)

// pace are the flags of whatever moves workloads.
const pace = "--probation {300ms|300ms|1s} {||--mode cold|--fallback cold} {|||--policy must-move|--fill running|--bandwidth 2MB|--tracker hash}"

// operators lists the verbs that change something, with their plausible mistakes: most are drawn without a look at the
// state. DIR is a new directory, PLAN and MAINTENANCE are the newest of their kind, and CODE is one that health has.
var operators = []Event{
	event(Procedure, "adopt", 4, "$A"),
	event(Verb, "checkpoint", 6, "$W --dir DIR {||--final-state stopped}"),
	event(Verb, "continue", 4, "$W", "$W --host ~$W"),
	event(Verb, "cp", 4, "/etc/hostname $R:/data/note"),
	event(Verb, "doctor", 4, "{db --to ~db|web --to ~web} --rehearse"),
	event(Verb, "drill", 4, "$S", "web", "--host $H"),
	event(Verb, "exec", 4, "$R -- sleep {0|1}"),
	event(Verb, "points verify", 4, "$S"),
	event(Verb, "protect", 8, "$S --detach {--every 3s|--every 6s|--copies 2|--copies 1|--keep 2x5s|--reset --every 5s}",
		"$S --every 5s {--auto --lease 5s|--auto=false}", "{web --with store|store} --every 6s --detach"),
	event(Verb, "rearm", 4, "$U.service --host ~$U"),
	event(Procedure, "recover", 10, "$S {running|stopped|stopped|crashed} {||--files-only|--to ~$S}"),
	event(Verb, "release", 4, "$A", "$A", "--all --dry-run"),
	event(Verb, "restart", 8, "{$W|$W|$W|set/web} {|--grace 1s}"),
	event(Procedure, "restore", 5, "$S"),
	event(Verb, "rm", 4, "$W", "$W --host ~$W", "$W --force"),
	event(Procedure, "run", 4, "$R"),
	event(Verb, "start", 6, "{$W|$W|$W|set/web}"),
	event(Verb, "stop", 6, "{$W|$W|$W|set/web} {|--signal KILL|--grace 1s}"),
	event(Verb, "unprotect", 4, "$W"),
	event(Verb, "update", 6, "$R {--env ROUND=$N|--restart always|--restart on-failure}", "$W --fallback {cold|fail|stay}"),

	event(Verb, "abort", 6, "$W {|--detach}"),
	event(Verb, "limit", 4, "$W {1MB|none}"),
	event(Verb, "migrate", 40, "$W --to {~$W|~~$W|%$W|anywhere} "+pace+" {|||--detach}", "$W --to {~$W|~~$W|$H} "+pace,
		"$S --to ~$S {--probation 300ms --final-state stopped|--probation 300ms --source-final-state stopped|--dry-run}",
		"web --to ~web --probation 300ms --source-final-state stopped",
		"{$S --to ~$S|$S --to ~$S|web --to ~web|store --to ~store --alone} --mode cold"),
	event(Procedure, "resolve", 3, "$S ~$S {--off|--target-is-dead --vouch}"),

	event(Procedure, "apply", 4, "definitions", "plan $W"),
	event(Verb, "cordon", 4, "$H", "$H", "~$W ~~$W ~~~$W"),
	event(Verb, "decide", 4, "$H {--stay|--take|--forget} /opt/archive"),
	event(Verb, "drain", 8, "$H "+pace+" {|--detach|--split}", "$H {--at +1h|--start-within 2s --probation 300ms}"),
	event(Verb, "rm group/pair", 4, ""),
	event(Verb, "group set", 4, "pair --add job,$W {--apart host|--moving 1}"),
	event(Verb, "host keep", 4, "$H backup-* {|--remove}"),
	event(Verb, "host limit", 4, "$H {2MB|none}"),
	event(Disaster, "rm host", 1, "$H").also("join", "token new"),
	event(Procedure, "host stopping", 3, "$H").also("host started"),
	event(Verb, "label host", 4, "$H {rack=$N|rack-}"),
	event(Verb, "label service", 4, "$W {tier=$N|tier-}"),
	event(Verb, "maintain", 3, "$H --detach {--do patch --no-reboot|--do patch-and-reboot} {|--return|--restart-stale} "+pace,
		"$H --do patch-firmware --probation 300ms"),
	event(Verb, "maintenance cancel", 4, "MAINTENANCE"),
	event(Verb, "maintenance pause", 4, "MAINTENANCE"),
	event(Verb, "maintenance resume", 4, "MAINTENANCE {|--skip|--again}"),
	event(Verb, "network add", 3, "spare 10.66.0.0/24 {|--announce table}", "spare 10.88.0.0/16"), // podman's range
	event(Verb, "network encryption", 2, "{on|on|off}"),
	event(Verb, "rm worker/network/address", 3, ""),
	event(Procedure, "ok-to-stop", 6, "$H {drained|drained|cordoned}"),
	event(Verb, "plan cancel", 4, "PLAN"),
	event(Verb, "plan limit", 4, "{1|none}"),
	event(Verb, "plan pause", 4, "PLAN"),
	event(Verb, "plan resume", 4, "PLAN"),
	event(Verb, "prepare", 4, "$H {||$W|--dry-run}"),
	event(Verb, "return", 4, "$H "+pace),
	event(Verb, "uncordon", 4, "$H"),

	event(Verb, "mute", 4, "CODE 1h"),
	event(Verb, "unmute", 4, "CODE"),

	event(Verb, "cluster backup", 4, "DIR", "--every 1m", "--stop"),
	event(Disaster, "cluster rebuild", 1, ""),
	event(Verb, "cluster recovery-key", 4, "/root/recovery.key"),
	event(Disaster, "rm coordinator", 1, "$C").also("join", "token new"),
	event(Disaster, "cluster restore", 2, "$D"),
	event(Procedure, "cluster rotate-keys", 3, "{points|points|networks|cancelled}"),
	event(Verb, "cluster unmanaged", 4, "{warn|refuse}"),
	event(Verb, "rm operator/alice", 4, ""),
	event(Verb, "operator set", 4, "alice --key /root/alice.pub --role {viewer|mover|admin|pods}"),
	event(Disaster, "take-over", 1, "").also("cluster init"),
}

// ReadOnly lists the verbs that change nothing in a cluster.
var ReadOnly = []string{
	"completion", "config check", "config sample", "discover", "explain", "health", "help", "logs", "metrics",
	"notify", "points cp", "points ls", "prove", "show", "status", "top", "unknown", "version", "watch",
	"list", "list drills", "list groups", "list hosts", "list local", "list maintenances", "list moves", "list networks", "list operations",
	"list operators", "list plans", "list points", "list services",
}

// Apart lists the other verbs that are no events: the daemons, which the world starts and kills; a cluster of its own;
// and a page whose buttons do what verbs do.
var Apart = []string{"coordinator", "worker", "dev", "web"}

// Drawn returns the verbs that events type.
func Drawn() (verbs []string) {
	for _, e := range operators {
		verb := e.Name
		if strings.HasPrefix(verb, "rm ") { // the rest says what is removed
			verb = "rm"
		}
		verbs = append(append(verbs, verb), e.Also...)
	}
	slices.Sort(verbs)
	return slices.Compact(verbs)
}
