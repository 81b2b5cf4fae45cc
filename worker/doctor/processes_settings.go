package doctor

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

const settingsCheck = "settings"

// inspectSettings records the limits of the tree's cgroup, and its threads' CPU affinity, priorities and OOM scores. It
// reports those that no move keeps.
func inspectSettings(tree *check.Tree, w workload.Status) error {
	if w.Cgroup == "" {
		return nil
	}
	s, err := settings.Read(cgroup.Group(w.Cgroup))
	if err != nil {
		return err
	}
	if !tree.Spec.Traits().Transient { // the target's kubelet sets the limits of the pod and of its QoS class
		s.Left = append(s.Left, settings.Around(cgroup.Group(w.Cgroup), w.Pid)...)
	}
	f := &tree.Findings
	tree.Inv.Settings = checkSourceSettings(f, s)
	if lost := settings.Uncarried(cgroup.Group(w.Cgroup)); len(lost) > 0 {
		f.Warn(settingsCheck, "set cpuset.mems or cpu.uclamp.* of its cgroup instead", "a rebuilt copy does not have its %s", check.Some(lost))
	}
	return nil
}

// checkSourceSettings reports the settings that no target can restore, and returns those that a target must check.
func checkSourceSettings(f *check.Findings, s *settings.Settings) workerapi.Settings {
	asked := workerapi.Settings{Outgrows: s.Outgrows}
	if len(s.Limits) > 0 {
		asked.Limits = s.Limits
	}
	var deadline []string
	for _, tid := range slices.Sorted(maps.Keys(s.Threads)) {
		t := s.Threads[tid]
		if t.Processors != "" && !slices.Contains(asked.Pinned, string(t.Processors)) {
			asked.Pinned = append(asked.Pinned, string(t.Processors))
		}
		asked.IOPriority = asked.IOPriority || t.IO != 0
		asked.LeastOOM = min(asked.LeastOOM, t.OOM)
		if t.Schedule.Policy == unix.SCHED_DEADLINE {
			deadline = append(deadline, strconv.Itoa(tid))
		}
	}
	if len(deadline) > 0 {
		f.Refuse(settingsCheck, "give it another policy for the move, with chrt",
			"thread %s runs under SCHED_DEADLINE, which CRIU cannot restore", check.Some(deadline))
	}
	if len(s.Left) > 0 {
		f.Warn(settingsCheck, "set them on the target, if they are wanted there",
			"limits on devices, and of other cgroups than the service's own, stay on this host: %s", check.Some(s.Left))
	}
	return asked
}

// targetResources lists a target's cgroup controllers, CPUs and NUMA nodes.
type targetResources struct {
	controllers       []string
	processors, nodes settings.List
	kernel            string
}

// limitsSince has the first Linux of the limits that Linux 5.14 lacks.
var limitsSince = map[string]string{"cpu.idle": "5.15", "memory.zswap.max": "5.19", "memory.zswap.writeback": "6.8"}

func readResources() targetResources {
	mount, _ := cgroup.Mount() // a worker does not start without one
	root := cgroup.Group(mount)
	return targetResources{settings.Controllers(root), settings.Offered(root), settings.Nodes(root), kernelRelease()}
}

func kernelRelease() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // it fails only for a bad address
	return unix.ByteSliceToString(name.Release[:])
}

// CheckSettings reports which of the tree's limits and thread settings survive on this host. hasUnit is true if systemd
// takes the tree over here, and caps is the worker's bounding set.
func (dst *processesTarget) CheckSettings(f *check.Findings, inv workerapi.Inventory, hasUnit bool, caps uint64) {
	s := inv.Settings
	if hasUnit {
		checkUnitLimits(f, inv)
	} else {
		checkLimits(f, inv, dst.resources)
	}
	if s.Outgrows > 0 {
		fix := "raise memory.max of its cgroup by that much, on " + inv.Host + " (MemoryMax= of a unit, on both hosts)"
		if inv.Spec.Traits().Transient { // the replacement gets its limit from the pod's spec
			fix = "raise the container's memory limit by that much, in the pod's spec"
		}
		f.Refuse(settingsCheck, fix,
			"the rebuilt copy would take %d MiB more and be above its memory.max=%s: what its processes share since a fork "+
				"becomes each one's own, and nothing stays swapped out", (s.Outgrows+check.Mebibyte-1)/check.Mebibyte, s.Limits["memory.max"])
	}
	have := dst.resources.processors
	lacking := slices.DeleteFunc(slices.Clone(s.Pinned), func(l string) bool { return have.Covers(settings.List(l)) })
	if len(lacking) > 0 {
		f.Warn(settingsCheck, "bind them anew after the move, with taskset",
			"threads are bound to processors %s, and this host has %s: they will run on any", check.Some(lacking), have)
	} else if len(s.Pinned) > 0 {
		f.OK(settingsCheck, "threads stay bound to processors %s", check.Some(s.Pinned))
	}
	if s.LeastOOM < 0 && caps&(1<<unix.CAP_SYS_RESOURCE) == 0 {
		f.Warn(settingsCheck, "give the worker CAP_SYS_RESOURCE",
			"a process has the OOM score %d, which the worker here may not be allowed to set", s.LeastOOM)
	}
}

// checkLimits says which limits a cgroup of drover's can have here. The operator may accept to lose one, unless
// --limit has asked for it.
func checkLimits(f *check.Findings, inv workerapi.Inventory, r targetResources) {
	asked, kept := settings.Asked(inv.Spec.Limits), settings.Limits{}
	for _, file := range slices.Sorted(maps.Keys(inv.Settings.Limits)) {
		value, controller := inv.Settings.Limits[file], settings.Controller(file)
		have, isSet := map[string]settings.List{"cpuset.cpus": r.processors, "cpuset.mems": r.nodes}[file]
		say := func(check, fix, format string, args ...any) { f.Undecided(check, "limit:"+file, fix, format, args...) }
		if asked[file] != "" {
			say = f.Refuse
		}
		switch {
		case controller != "" && !slices.Contains(r.controllers, controller):
			say(settingsCheck, settings.FixControllers, "%s=%s would be lost: cgroup v2 has no %s controller here", file, value, controller)
		case check.OlderKernel(r.kernel, limitsSince[file]):
			say(settingsCheck, "boot Linux "+limitsSince[file]+" or later", "%s=%s would be lost: Linux %s has no such limit", file, value, r.kernel)
		case isSet && !have.Covers(settings.List(value)):
			say(settingsCheck, "set it anew after the move", "%s=%s would be lost: this host has %s", file, value, cmp.Or(have, "none"))
		default:
			kept[file] = value
		}
	}
	if len(kept) > 0 {
		f.OK(settingsCheck, "the limits come along: %s", kept)
	}
}

// checkUnitLimits names the limits of a service that the unit on this host replaces. systemd gives each a pids.max.
func checkUnitLimits(f *check.Findings, inv workerapi.Inventory) {
	const detail = "the limits of %s here take the place of those on %s: %s"
	switch l := settings.Limits(inv.Settings.Limits); {
	case len(l) == 1 && l["pids.max"] != "":
		f.OK(settingsCheck, detail, inv.Unit, inv.Host, l)
	case len(l) > 0:
		f.Warn(settingsCheck, "compare `systemctl cat "+inv.Unit+"` on both hosts", detail, inv.Unit, inv.Host, l)
	}
}
