package year

import (
	"errors"
	"os"
	"slices"
	"strings"

	drover "drover/client"
	"drover/configs"
	"drover/coordinator/api"
	"drover/testenv/year/script"
)

const wipeCoordinator = "rm -rf /var/lib/drover-coordinator /etc/drover/coordinator.yaml"

// identity returns the flags that give a member its name and address.
func (m *machine) identity() string {
	return " --name " + m.Name + " --advertise " + m.address() + map[bool]string{false: ":7201", true: ":7202"}[m.Options.Systemd]
}

// wipeWorker lets a worker join another cluster. It keeps its trees and points.
const wipeWorker = "systemctl stop drover-worker; cd /var/lib/drover; rm -rf identity generation"

// joinLocked runs the script forget on a machine, and makes it a member anew.
func (w *world) joinLocked(m *machine, forget string) {
	// A maintenance may be rebooting the host. That would end a login before it unmounts the state's disk.
	role, login := "worker", "cd /var/lib/drover && mountpoint -q . || exit 1; "
	if !m.Options.Systemd {
		role, login = "coordinator", ""
		w.must(m.Daemon.Kill(w.ctx))
	}
	var token api.Token
	w.insist("a token for "+m.Name, func() bool { return w.ask(&token, "token", "new", "--role", role) })
	w.insist(m.Name+" forgets its cluster", func() bool { w.bootLocked(m); return w.on(m, login+forget) })
	w.insist(m.Name+" joins", func() bool {
		w.bootLocked(m)
		return w.on(m, login+program+" join --role "+role+m.identity()+" --token "+token.Token)
	})
	w.insist(m.Name+" starts", func() bool { w.bootLocked(m); return m.Restart(w.ctx) == nil }) // a first start needs room on the disk
}

// replaceWorker drains a host, removes it, and lets it join again.
func (w *world) replaceWorker(args []string) {
	w.members.Lock()
	defer w.members.Unlock()
	m := w.machine(args[0])
	w.do("drain", m.Name, "--probation", "300ms")
	defer w.seize(m)()
	if refused := w.do("rm", "host/"+m.Name); strings.Contains(refused.advice(), "drover decide") {
		w.removeWithOnlyCopies(m.Name)
	}
	var hosts []api.Host
	w.insist("list the hosts", func() bool { return read(w, &hosts, (*drover.Client).Hosts) })
	if !slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == m.Name }) {
		w.joinLocked(m, "systemctl stop drover-worker")
	}
}

// removeWithOnlyCopies gives up what exists only on a drained host. If the host is not removed after all, that is taken
// back, since services may return there.
func (w *world) removeWithOnlyCopies(host string) {
	var decided struct{ Stay []string }
	w.do("decide", host, "--stay-all")
	if w.do("rm", "host/"+host).ok() || !w.ask(&decided, "decide", host) || len(decided.Stay) == 0 {
		return
	}
	w.do(append([]string{"decide", host, "--forget"}, decided.Stay...)...)
}

func (w *world) replaceCoordinator(args []string) {
	w.members.Lock()
	defer w.members.Unlock()
	defer w.seize(w.coordinators...)() // two are too few to lose one
	w.insist("remove "+args[0], func() bool {
		a := w.do("rm", "coordinator/"+args[0], "--yes")
		return a.ok() || a.code == 3
	})
	w.joinLocked(w.machine(args[0]), wipeCoordinator)
}

// loseCoordinators destroys all coordinators, but for the first one's directory. found makes that one a cluster again,
// and the others join it. No member changes from the call of prepare on.
func (w *world) loseCoordinators(prepare func(), found func(first *machine) bool) {
	w.members.Lock()
	defer w.members.Unlock()
	prepare()
	defer w.seize(w.coordinators...)()
	w.insist("a last look at the record", func() bool { return w.look() != nil && w.lookAtMigrations() })
	w.intents.add(forgotten, "record")
	for _, m := range w.coordinators {
		w.must(m.Daemon.Kill(w.ctx))
	}
	w.trace.note("all coordinators are down")
	first := w.coordinators[0]
	w.must(first.Install(w.desk.Path(recoveryKey), recoveryKey))
	w.on(first, "chmod 600 "+recoveryKey)
	if !w.insist("a coordinator comes back", func() bool { return found(first) }) {
		return
	}
	w.must(first.Restart(w.ctx))
	for _, m := range w.coordinators[1:] {
		w.joinLocked(m, wipeCoordinator)
	}
}

const withKey = " --recovery-key " + recoveryKey

func nothing() {}

func (w *world) rebuild([]string) {
	w.loseCoordinators(nothing, func(first *machine) bool {
		return w.on(first, program+" cluster rebuild --reason fire --off "+strings.Join(script.Coordinators[1:], ",")+withKey)
	})
}

// restoreRecord makes a backup, lets the other steps go on for a while, and restores it.
func (w *world) restoreRecord(args []string) {
	var backup string
	w.loseCoordinators(func() {
		w.insist("a backup", func() bool {
			backup = w.fillIn("DIR")
			return w.do("cluster", "backup", backup).ok()
		})
		w.lasts(args)
	}, func(first *machine) bool {
		w.must(first.Install(w.desk.Path(backup), backup))
		return w.on(first, wipeCoordinator+"; "+program+" cluster restore "+backup+" --reason fire --off "+
			strings.Join(script.Coordinators, ",")+withKey+first.identity())
	})
}

// takeOver makes a new cluster without a backup, as docs/recovery.md says.
func (w *world) takeOver([]string) {
	w.loseCoordinators(nothing, func(first *machine) bool {
		if !w.on(first, wipeCoordinator+" "+operatorDir+"; "+program+" cluster init demo --operator admin"+withKey+first.identity()) {
			return false
		}
		w.must(w.equipDesk(first))
		w.must(first.Restart(w.ctx))
		for _, m := range w.workers {
			release := w.seize(m)
			w.joinLocked(m, wipeWorker)
			release()
		}
		w.addNetwork()
		return w.insist("take over", func() bool {
			return w.do("take-over", "--all", "--recovery-key", recoveryKey, "--reason", "fire").ok()
		})
	})
}

// equipDesk gives the operator the key and the authority of a new cluster, whose coordinators have the old addresses.
func (w *world) equipDesk(first *machine) error {
	const file, key = operatorDir + "/client.yaml", operatorDir + "/operator.key"
	old, oldErr := configs.LoadClient(w.desk.Path(file), nil)
	client, err := configs.LoadClient(first.Path(file), nil)
	secret, keyErr := os.ReadFile(first.Path(key))
	client.Coordinators = old.Coordinators
	return errors.Join(oldErr, err, keyErr, os.WriteFile(w.desk.Path(key), secret, 0o600),
		configs.Write(w.desk.Path(file+".new"), "the test bed", &client), os.Rename(w.desk.Path(file+".new"), w.desk.Path(file)))
}

// upgrade installs the present drover on one machine after the other, and then uses what the last release lacks.
func (w *world) upgrade([]string) {
	for _, m := range w.machines {
		release := w.seize(m)
		w.insist("upgrade "+m.Name, func() bool {
			w.bootLocked(m)
			return m.Install(w.present, program) == nil && m.Restart(w.ctx) == nil
		})
		release()
	}
	w.members.Lock()
	defer w.members.Unlock()
	w.must(w.desk.Install(w.present, program))
	w.insist("set the recovery key", func() bool { return w.do("cluster", "recovery-key", recoveryKey).ok() })
	for _, d := range definitions {
		if d.kind == run && w.record.workload(d.name).Spec.Restart == "" {
			w.insist("update "+d.name, func() bool { return w.do("update", d.name, "--restart", d.restart).ok() })
		}
		if accept := "differs:" + ledger; d.kind == unit && w.old && !slices.Contains(w.record.workload(d.name).Spec.Accepted, accept) {
			w.insist("update "+d.name, func() bool { return w.do("update", d.name, "--accept", accept).ok() })
		}
	}
}
