package year

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	drover "drover/client"
	"drover/coordinator/api"
)

// crash kills a workload's process where it executes. with-keeper first kills its keeper, which would learn how it ended.
func (w *world) crash(args []string) {
	w.intents.add(wiped, args[0])
	for _, c := range w.copies.executing(args[0]) {
		w.trace.note("%s is killed on %s", args[0], c.host)
		if slices.Contains(args, "with-keeper") {
			for _, pid := range w.machine(c.host).Processes(regexp.MustCompile(`^\S+ keeper .*\b` + args[0] + `\b`)) {
				w.trace.note("so is its keeper")
				unix.Kill(pid, unix.SIGKILL)
			}
		}
		unix.Kill(c.pid, unix.SIGKILL)
	}
}

// restartService restarts a unit or a container where it executes, without drover. During a move that stops it, as the
// start is refused.
func (w *world) restartService(args []string) {
	script := "systemctl restart " + args[0]
	if defined(args[0]).kind == container {
		// Of two restarts at once, podman fails one, which takes the other's network away. Whoever sees that tries again.
		script = w.manager + " restart " + args[0] + " || " + w.manager + " restart " + args[0]
	}
	for _, c := range w.copies.executing(args[0]) {
		w.restartOn(w.machine(c.host), script, args[0])
	}
}

// restartOn runs a script that restarts services. Whoever sees it fail knows that they may be stopped.
func (w *world) restartOn(m *machine, script string, services ...string) {
	if !w.on(m, script) {
		for _, name := range services {
			w.intents.add(ended, name)
		}
	}
}

// strayStart tries to start a unit on each host on which it has been enabled.
func (w *world) strayStart(args []string) {
	w.intents.add(patched, "units")
	for _, m := range w.workers {
		w.on(m, "! systemctl -q is-enabled "+args[0]+" || systemctl start "+args[0])
	}
}

// upgradePackage replaces the workloads' program, and restarts its units as a package does.
func (w *world) upgradePackage(args []string) {
	w.intents.add(patched, "units")
	for _, m := range w.workers {
		if args[0] == m.Name || args[0] == "all" {
			w.restartOn(m, "patch; systemctl daemon-reload; systemctl try-restart db web store", "db", "web", "store")
		}
	}
}

func (w *world) reboot(args []string) {
	m := w.machine(args[0])
	defer w.seize(m)()
	w.on(m, "systemctl reboot")
	w.insist(m.Name+" shuts down", func() bool { return !m.Up() })
}

// softReboot ends all of a host's processes and starts its units again. The kernel and its boot ID stay.
func (w *world) softReboot(args []string) {
	m := w.machine(args[0])
	defer w.seize(m)()
	const count = "systemctl show --value -p SoftRebootsCount"
	before, err := m.sh(w.ctx, count)
	if err != nil { // a maintenance is rebooting it
		return
	}
	w.intents.add(down, m.Name)
	w.on(m, "systemctl soft-reboot")
	w.insist(m.Name+" is back", func() bool {
		now, err := m.sh(w.ctx, "systemctl is-system-running | grep -qxE 'running|degraded'; "+count)
		return !m.Up() || err == nil && now != before
	})
}

func (w *world) powerCut(args []string) {
	m := w.machine(args[0])
	defer w.seize(m)()
	w.cutPowerLocked(m)
	w.lasts(args)
}

// deadHost cuts a worker's power, and leaves it off until the operator has done what health says about it.
func (w *world) deadHost(args []string) {
	m := w.machine(args[0])
	defer w.seize(m)()
	w.cutPowerLocked(m)
	w.within(attention/2, func() (noticed bool) {
		var health api.Health
		read(w, &health, (*drover.Client).Health)
		for _, c := range health.Checks {
			for _, p := range c.Problems {
				if p.Name == m.Name {
					noticed = true
					w.obey(p.Command, m.Name)
				}
			}
		}
		return noticed
	})
}

func (w *world) blackout(args []string) {
	defer w.seize(w.machines...)()
	for _, m := range w.machines {
		w.cutPowerLocked(m)
	}
	w.lasts(args)
}

func (w *world) partition(args []string) {
	m := w.machine(args[0])
	defer w.seize(m)()
	w.trace.note("%s is cut off", m.Name)
	w.must(m.Link().Cut())
	w.lasts(args)
	w.must(m.Link().Heal())
	w.trace.note("%s is connected", m.Name)
}

var anything = regexp.MustCompile("")

// failWrites lets a machine's daemon, and what that starts, write to no file.
func (w *world) failWrites(args []string) {
	m := w.machine(args[0])
	defer w.seize(m)()
	limit := func(pids []int, size uint64) {
		for _, pid := range pids {
			unix.Prlimit(pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unix.RLIM_INFINITY}, nil)
		}
	}
	w.trace.note("the writes of %s fail", m.Name)
	limit(m.daemons(), 0)
	w.lasts(args)
	for range 2 { // a process may have started another meanwhile
		limit(m.Processes(anything), unix.RLIM_INFINITY)
	}
	w.trace.note("the writes of %s succeed", m.Name)
	if !m.Options.Systemd && len(m.daemons()) == 0 { // as its unit would
		w.must(m.Restart(w.ctx))
	}
}

const pointsDir = "/var/lib/drover/points/"

// damagePoint overwrites some of a workload's memory in its points on one host.
func (w *world) damagePoint(args []string) {
	m := w.machine(w.record.host("%" + args[0]))
	w.intents.add(damaged, args[0])
	w.ever.add(damaged, args[0])
	m.read(func() {
		files, _ := filepath.Glob(m.Path(pointsDir + args[0] + "/*/memory/pages"))
		for _, file := range files {
			if f, err := os.OpenFile(file, os.O_WRONLY, 0); err == nil {
				rot(f)
				f.Close()
				w.trace.note("damaged on %s: %s", m.Name, file)
			}
		}
	})
}

// rot overwrites a sector in each stretch of a sparse file. No restore reads a hole, and the next point replaces the
// pages that a workload keeps writing.
func rot(f *os.File) {
	for at, err := f.Seek(0, unix.SEEK_DATA); err == nil; at, err = f.Seek(at, unix.SEEK_DATA) {
		f.WriteAt(slices.Repeat([]byte("rot!"), 128), at)
		if at, err = f.Seek(at, unix.SEEK_HOLE); err != nil {
			return
		}
	}
}

// stepClock does what is nearest to a step of a clock, which test hosts share with this machine. The host is suspended,
// so its programs see their clocks leap, and its workloads' files get the times of a clock that was wrong.
func (w *world) stepClock(args []string) {
	m := w.machine(args[0])
	defer w.seize(m)()
	step, err := time.ParseDuration(args[1])
	w.must(err)
	for _, pattern := range []string{"/srv/*/ledger", "/var/lib/*/ledger"} {
		files, _ := filepath.Glob(m.Path(pattern))
		for _, file := range files {
			os.Chtimes(file, time.Time{}, time.Now().Add(step))
		}
	}
	w.trace.note("%s is suspended", m.Name)
	w.must(m.Pause(w.ctx))
	w.lasts(args)
	w.must(m.Resume(w.ctx))
	w.trace.note("%s goes on", m.Name)
}

func (w *world) killDaemon(args []string) {
	m := w.machine(args[0])
	if !m.Options.Systemd {
		defer w.seize(m)()
		w.must(m.Restart(w.ctx))
		return
	}
	w.intents.add(struck, m.Name)
	for _, pid := range m.daemons() {
		unix.Kill(pid, unix.SIGKILL)
	}
}
