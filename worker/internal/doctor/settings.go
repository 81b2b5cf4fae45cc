package doctor

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/settings"
)

const checkSettings = "settings"

// settings looks at the limits of the tree's cgroup and at what was set on its threads.
func (l *inspection) settings(w workload.Status) error {
	if w.Cgroup == "" {
		return nil
	}
	s, err := settings.Read(cgroup.Group(w.Cgroup))
	if err != nil {
		return err
	}
	s.Left = append(s.Left, settings.Around(cgroup.Group(w.Cgroup), w.Pid)...)
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	l.inv.Settings = judgeSourceSettings(f, s)
	if lost := settings.Uncarried(cgroup.Group(w.Cgroup)); len(lost) > 0 {
		f.warn(checkSettings, "set cpuset.mems or cpu.uclamp.* of its cgroup instead", "a rebuilt tree does not have its %s", some(lost))
	}
	l.inv.Findings = f.list
	return nil
}

// judgeSourceSettings says which settings no target can get, and returns what a target is asked for.
func judgeSourceSettings(f *findings, s *settings.Settings) workerapi.Settings {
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
		f.no(checkSettings, "give it another policy for the move, with chrt",
			"thread %s runs under SCHED_DEADLINE, which CRIU cannot restore", some(deadline))
	}
	if len(s.Left) > 0 {
		f.warn(checkSettings, "set them on the target, if they are wanted there",
			"limits on devices, and of other cgroups than the tree's own, stay on this host: %s", some(s.Left))
	}
	return asked
}

// resources are what a target offers for a tree's settings.
type resources struct {
	controllers       []string
	processors, nodes settings.List
}

func readResources() resources {
	mount, _ := cgroup.Mount() // a worker does not start without one
	root := cgroup.Group(mount)
	return resources{settings.Controllers(root), settings.Offered(root), settings.Nodes(root)}
}

// judgeSettings says which of the tree's settings it keeps on this host.
func judgeSettings(f *findings, inv workerapi.Inventory, p place) {
	s := inv.Settings
	if p.unit.Cgroup != "" {
		judgeUnitLimits(f, inv)
	} else {
		judgeLimits(f, inv, p.resources)
	}
	if s.Outgrows > 0 {
		f.no(checkSettings, "raise memory.max of its cgroup by that much, on "+inv.Host+" (MemoryMax= of a unit, on both hosts)",
			"the rebuilt tree would take %d MiB more and be above its memory.max=%s: what its processes share since a fork "+
				"becomes each one's own, and nothing stays swapped out", (s.Outgrows+mebibyte-1)/mebibyte, s.Limits["memory.max"])
	}
	have := p.resources.processors
	lacking := slices.DeleteFunc(slices.Clone(s.Pinned), func(l string) bool { return have.Covers(settings.List(l)) })
	if len(lacking) > 0 {
		f.warn(checkSettings, "bind them anew after the move, with taskset",
			"threads are bound to processors %s, and this host has %s: they will run on any", some(lacking), have)
	} else if len(s.Pinned) > 0 {
		f.ok(checkSettings, "threads stay bound to processors %s", some(s.Pinned))
	}
	if s.LeastOOM < 0 && p.caps&(1<<unix.CAP_SYS_RESOURCE) == 0 {
		f.warn(checkSettings, "give the worker CAP_SYS_RESOURCE",
			"a process has the OOM score %d, which the worker here may not be allowed to set", s.LeastOOM)
	}
}

// judgeLimits says which limits a cgroup of drover's can have here. It refuses to lose one that --limit has asked for.
func judgeLimits(f *findings, inv workerapi.Inventory, r resources) {
	asked, kept := settings.Asked(inv.Spec.Limits), settings.Limits{}
	for _, file := range slices.Sorted(maps.Keys(inv.Settings.Limits)) {
		value, controller := inv.Settings.Limits[file], settings.Controller(file)
		have, isSet := map[string]settings.List{"cpuset.cpus": r.processors, "cpuset.mems": r.nodes}[file]
		say := f.warn
		if asked[file] != "" {
			say = f.no
		}
		switch {
		case controller != "" && !slices.Contains(r.controllers, controller):
			say(checkSettings, settings.FixControllers, "%s=%s would be lost: cgroup v2 has no %s controller here", file, value, controller)
		case isSet && !have.Covers(settings.List(value)):
			say(checkSettings, "set it anew after the move", "%s=%s would be lost: this host has %s", file, value, cmp.Or(have, "none"))
		default:
			kept[file] = value
		}
	}
	if len(kept) > 0 {
		f.ok(checkSettings, "the limits come along: %s", kept)
	}
}

// judgeUnitLimits names the limits of a service that the unit on this host replaces. systemd gives each a pids.max.
func judgeUnitLimits(f *findings, inv workerapi.Inventory) {
	const detail = "the limits of %s here take the place of those on %s: %s"
	switch l := settings.Limits(inv.Settings.Limits); {
	case len(l) == 1 && l["pids.max"] != "":
		f.ok(checkSettings, detail, inv.Unit, inv.Host, l)
	case len(l) > 0:
		f.warn(checkSettings, "compare `systemctl cat "+inv.Unit+"` on both hosts", detail, inv.Unit, inv.Host, l)
	}
}
