package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// capabilityNames lists the kernel's capabilities by number (include/uapi/linux/capability.h).
var capabilityNames = strings.Fields(`CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE
	NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE
	SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF
	CHECKPOINT_RESTORE`)

// need is a capability that a worker requires, with the reason. docs/security.md names the test for each.
type need struct {
	name string
	why  string
}

// needs is the minimal set for moving ordinary trees. configs/systemd/drover-worker-least.conf has the same set.
var needs = []need{
	{"CHOWN", "files that it carries keep their owners"},
	{"DAC_OVERRIDE", "it opens the files of services of other users"},
	{"DAC_READ_SEARCH", "CRIU finds the files that inotify watches"},
	{"FOWNER", "files of other users keep their modes and times"},
	{"FSETID", "files that it carries keep their set-group-id bits"},
	{"KILL", "it signals services of other users, and CRIU ends their source"},
	{"SETGID", "a service's processes get their groups"},
	{"SETUID", "a service's processes get their users"},
	{"SETPCAP", "a service's processes get no more capabilities than they had"},
	{"NET_BIND_SERVICE", "CRIU listens again at ports below 1024"},
	{"NET_ADMIN", "addresses, fences and the repair of TCP connections"},
	{"NET_RAW", "it announces addresses on the network"},
	{"IPC_LOCK", "CRIU locks memory that was locked; keys of spilled stores are not swapped"},
	{"IPC_OWNER", "CRIU reads the System V queues and semaphores of other users"},
	{"SYS_CHROOT", "CRIU enters a service's root"},
	{"SYS_PTRACE", "CRIU looks into a service's processes"},
	{"SYS_ADMIN", "namespaces, mounts, pids and clones of what CRIU restores"},
	{"SYS_NICE", "a service's processes get their priorities"},
	{"SYS_RESOURCE", "CRIU reads and sets the limits of processes of other users"},
	{"SYS_TIME", "a service's clocks go on where they were, in a time namespace"},
	{"MKNOD", "a service that is started gets its /dev"},
}

// spared are capabilities that root's own trees can move without, and that a container may not grant. Lacking them
// causes only a warning at start-up and, if it matters, a CRIU error (signature rlimit).
var spared = capabilitySet("SYS_RESOURCE")

// capabilitySet returns the bit set of the named capabilities.
func capabilitySet(names ...string) (set uint64) {
	for bit, name := range capabilityNames {
		if slices.Contains(names, name) {
			set |= 1 << bit
		}
	}
	return set
}

// lackingCapabilities lists the required capabilities that this process cannot pass to CRIU, each with its reason: "CAP_SYS_TIME (a
// tree's …)".
func lackingCapabilities() []string { return lacking(ownCapabilities()) }

func lacking(have uint64) (list []string) {
	for _, n := range needs {
		if capabilitySet(n.name)&^have != 0 {
			list = append(list, fmt.Sprintf("CAP_%s (%s)", n.name, n.why))
		}
	}
	return list
}

// checkWorker refuses a worker that lacks a capability which CRIU needs. Otherwise that would show only during the
// freeze, or as a hang of CRIU's restorer.
func checkWorker(f *check.Findings, have uint64) {
	if lacks := lacking(have | spared); len(lacks) > 0 {
		f.Refuse("worker", fixUnit(f.Host, capabilitySet(neededCapabilities()...)&^have), "the worker here lacks %s", strings.Join(lacks, ", "))
	}
}

// neededCapabilities returns the names, without "CAP_", of the capabilities that a worker requires.
func neededCapabilities() (names []string) {
	for _, n := range needs {
		names = append(names, n.name)
	}
	return names
}

// fixUnit returns the advice for granting capabilities. In a drop-in, each CapabilityBoundingSet= adds to the earlier
// ones.
func fixUnit(host string, lacks uint64) string {
	return fmt.Sprintf("add CapabilityBoundingSet=%s to drover-worker.service on %s and restart it", strings.Join(capabilities(lacks), " "), host)
}

// capabilities returns the names in a set.
func capabilities(set uint64) (names []string) {
	for bit := range 64 {
		if set>>bit&1 == 0 {
			continue
		}
		name := strconv.Itoa(bit)
		if bit < len(capabilityNames) {
			name = capabilityNames[bit]
		}
		names = append(names, "CAP_"+name)
	}
	return names
}

// ownCapabilities returns this process's bounding set.
func ownCapabilities() uint64 {
	status, err := proc.ReadStatus(proc.Self)
	if err != nil {
		return ^uint64(0) // unknown: let the restore find out
	}
	return status.Bits("CapBnd")
}

// CheckCapabilities refuses a tree with capabilities that this worker lacks. CRIU would fail on those that a process
// holds, and silently drop those that it could gain through a set-uid program.
func (dst *machineTarget) CheckCapabilities(f *check.Findings, inv workerapi.Inventory) {
	for _, proc := range inv.Processes {
		holds, gains := proc.Caps&^dst.Caps, proc.Bounds&^dst.Caps
		verb, lacks := "holds", holds
		if holds == 0 {
			verb, lacks = "may gain", gains
		}
		if lacks != 0 {
			f.Refuse("capabilities", fixUnit(dst.Facts.Name, holds|gains)+", or choose another target",
				"process %d (%s) %s %s, which the worker here has not", proc.Pid, proc.Comm, verb, strings.Join(capabilities(lacks), ", "))
			return
		}
	}
	f.OK("capabilities", "the worker has every capability that the service holds or may gain")
}
