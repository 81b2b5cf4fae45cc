package year

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	drover "drover/client"
	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/internal/fixture"
)

// declareAgain repeats the command that made a workload.
func (w *world) declareAgain(args []string) {
	d := defined(args[0])
	w.doAndObey(attention, w.declaration(d, w.homeOf(d), false)...)
}

// homeOf returns the host to name for a workload that is made anew. drover has to know where a run has left its files.
func (w *world) homeOf(d definition) string {
	if d.kind == run && !w.intents.has(forgotten, "record") {
		return ""
	}
	return w.record.workload(d.name).Owner
}

// recover goes back to a restore point of a workload that is running, which is a mistake, stopped or crashed.
func (w *world) recover(args []string) {
	switch args[1] {
	case "stopped":
		w.do("stop", args[0])
	case "crashed":
		w.crash(args)
	}
	w.doAndObey(attention, append([]string{"recover", args[0]}, args[2:]...)...)
}

// restore ends a workload by a checkpoint, and restores that. If somebody has started it in between, that work is given up.
func (w *world) restore(args []string) {
	dir := w.fillIn("DIR")
	if !w.doAndObey(attention, "checkpoint", args[0], "--dir", dir, "--final-state", "dead").ok() {
		return
	}
	saved := time.Now()
	w.look()
	owner := w.record.workload(args[0]).Owner
	restore := func(interrupt time.Duration) bool {
		a := w.doAndObey(interrupt, "restore", args[0], "--dir", dir, "--host", owner)
		w.record.gaveUp(dir, rollback{workload: args[0], kind: "the restore of a checkpoint", from: saved, to: time.Now()})
		return a.ok()
	}
	if !restore(attention) {
		w.failedRestores.Store(args[0], restore)
	}
}

// repeatRestore repeats a restore that has failed in this round, if a problem in health advises that.
func (s *settling) repeatRestore(p api.Problem) {
	if restore, failed := s.failedRestores.Load(p.Name); failed && strings.Contains(p.Command, "repeat a restore") && s.due("restore") {
		restore.(func(time.Duration) bool)(3 * attention)
	}
}

// resolve cuts the power of a move's target in probation, and vouches for that.
func (w *world) resolve(args []string) {
	target := w.machine(args[1])
	defer w.seize(target)()
	if !w.doAndObey(attention, "migrate", args[0], "--to", target.Name, "--probation", "4s", "--detach").ok() {
		return
	}
	var all []api.Migration
	w.within(attention/2, func() bool {
		return read(w, &all, fixture.Of((*drover.Client).Migrations, args[0])) && len(all) > 0 && all[0].Verdict != migration.Undecided
	})
	if len(all) > 0 && all[0].Verdict == migration.Commit && all[0].Target == target.Name {
		w.cutPowerLocked(target)
		w.within(attention/2, func() bool {
			return w.do(slices.Concat([]string{"resolve", string(all[0].ID), "--reason", "no power"}, args[2:], args[1:2])...).ok()
		})
	}
}

// apply applies a plan that moves a workload, or the definitions that drover prints.
func (w *world) apply(args []string) {
	file := w.fillIn("DIR")
	text := fmt.Sprintf("name: %s\nmigrations:\n  - {workload: %s, to: anywhere, options: {probation: 300ms}}\n", path.Base(file), args[len(args)-1])
	if args[0] == "definitions" {
		for _, d := range definitions { // another operator may update it meanwhile
			w.intents.add(reverted, d.name)
			w.intents.add(wiped, d.name)
		}
		text = w.typeIn(attention, "list", "--yaml", "--with-env").out
	}
	w.must(os.WriteFile(w.desk.Path(file), []byte(text), 0o600))
	w.doAndObey(attention, "apply", file)
}

// drainAtShutdown reboots a host as drover-drain.service has it done.
func (w *world) drainAtShutdown(args []string) {
	const config = " --config /etc/drover/worker.yaml"
	m := w.machine(args[0])
	w.do("label", "host", m.Name, "drover/drain-at-shutdown=yes")
	w.on(m, program+" host stopping --within 10s"+config)
	w.reboot(args)
	w.on(m, program+" host started"+config)
}

func (w *world) rotateKeys(args []string) {
	if args[0] != "cancelled" {
		w.do("cluster", "rotate-keys", "--"+args[0])
		return
	}
	w.members.Lock()
	defer w.members.Unlock()
	w.do("cluster", "rotate-keys")
	w.insist("cancel the rotation", func() bool { return !w.do("cluster", "rotate-keys", "--cancel").unavailable() })
}
