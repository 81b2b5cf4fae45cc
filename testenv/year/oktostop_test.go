package year

import (
	"path/filepath"
	"slices"
)

// okToStop checks rule 4. It cuts a host's power if drover says that it may.
func (w *world) okToStop(args []string) {
	m := w.machine(args[0])
	if args[1] == "drained" {
		w.doAndObey(attention, "drain", m.Name, "--probation", "300ms")
	} else {
		w.do("cordon", m.Name)
	}
	defer w.seize(m)()
	before := w.wouldGoWith(m)
	if !w.do("ok-to-stop", m.Name).ok() {
		return
	}
	for _, what := range w.wouldGoWith(m) { // what came or went meanwhile is another operator's doing
		if slices.Contains(before, what) {
			w.broke(4, "%s may be stopped, and has %s", m.Name, what)
		}
	}
	w.trace.count("power cuts that ok-to-stop allowed", 1)
	w.cutPowerLocked(m)
}

// wouldGoWith lists the workloads that execute on a host, and those whose only restore points it has.
func (w *world) wouldGoWith(m *machine) (all []string) {
	for _, d := range definitions {
		if w.intents.has(removed, d.name) || w.intents.has(forgotten, "record") {
			continue
		}
		if !w.intents.has(ended, d.name) && slices.ContainsFunc(w.copies.executing(d.name), func(c treeCopy) bool { return c.host == m.Name }) {
			all = append(all, "the running "+d.name)
		}
		if d.protection != "" && !w.intents.has(unprotected, d.name) && m.hasPoints(d.name) &&
			!slices.ContainsFunc(w.workers, func(other *machine) bool { return other != m && (!other.Up() || other.hasPoints(d.name)) }) {
			all = append(all, "the only restore points of "+d.name)
		}
	}
	return all
}

func (m *machine) hasPoints(workload string) (has bool) {
	m.read(func() {
		manifests, _ := filepath.Glob(m.Path(pointsDir + workload + "/*/memory/pages"))
		has = len(manifests) > 0
	})
	return has
}
