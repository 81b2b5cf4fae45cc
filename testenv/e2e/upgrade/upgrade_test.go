package upgrade

import (
	"encoding/json"
	"strings"
	"sync"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/testenv/host"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
)

// previous is the release that the present source works together with.
var previous = release.Commits[len(release.Commits)-1]

func TestCoordinatorsAreUpgradedFirst(t *testing.T) {
	f := newFleet(t)
	f.restart(t, "ceres", present)
	f.serves(t)
	f.ledBy(t, present)
	f.during(t, f.old, "a", "beta", func() { f.restart(t, "ceres", f.old) }) // back to the old release, and on
	f.restart(t, "ceres", present)
	f.restart(t, "pallas", present)
	f.ledBy(t, f.old)
	f.drains(t, present, "beta")
	f.during(t, present, "a", "beta", func() { f.restart(t, "vesta", f.old) }) // another one leads on
	f.ledBy(t, present)
	f.serves(t)
	f.drains(t, f.old, "alpha")
	f.waitsFor(t, "coordinator vesta")
	f.restart(t, "vesta", present)
	f.waitsFor(t, "host alpha")
	f.refuses(t, errs.Conflict, "update a --accept stays:/srv/x", "all coordinators and hosts")
	fixture.Sh(t, f.Coordinators[0].Host, "mv ~/.config/drover/recovery.key /srv")
	f.refuses(t, errs.Conflict, "cluster recovery-key "+string(f.status(t).RecoveryKey), "all coordinators and hosts")
	f.restart(t, "pallas", f.old) // the way back stays open
	f.restart(t, "pallas", present)

	f.restart(t, "alpha", present)
	f.waitsFor(t, "host beta")
	f.takesFilesAlong(t)
	f.routesNetworks(t)
	f.restart(t, "beta", present) // its trees keep the keepers that the old worker has started
	f.rises(t)
	f.move(t, f.old, "a", "alpha")
	f.move(t, present, "b", "alpha")
	f.shutsOutTheOld(t)
	f.sameOnAll(t)
}

func TestWorkersAreUpgradedFirst(t *testing.T) {
	f := newFleet(t)
	const dir = "/var/tmp/kept"
	f.start(t, "c", "alpha")
	f.ask(t, f.old, "checkpoint", "c", "--dir", dir, "--final-state", "dead")
	f.restart(t, "alpha", present)
	f.ask(t, present, "restore", "c", "--host", "alpha", "--dir", dir)
	f.serves(t)
	f.move(t, present, "a", "beta")
	f.move(t, f.old, "b", "alpha")
	f.drills(t, "a", "b")
	f.restart(t, "alpha", f.old) // back to the old release, and on, with keepers of the present one
	f.move(t, present, "b", "beta")
	f.restart(t, "alpha", present)
	f.restart(t, "beta", present)
	f.drains(t, f.old, "beta")
	for _, m := range f.Coordinators {
		f.restart(t, m.Name, present)
	}
	f.rises(t)
	f.serves(t)
	f.sameOnAll(t)
}

func TestSharedMemoryMovesBetweenReleases(t *testing.T) {
	f := newFleet(t)
	f.Install(t, "./testenv/victims/shm")
	pairs := map[string]int{"anonymous": 0, "sysv": 0} // how often each has played
	for kind := range pairs {
		f.ask(t, f.old, "run", kind, "--host", "alpha", "--", "shm", "-kind", kind, "-size", "8M", "-say", "100ms")
	}
	works := func() {
		t.Helper()
		for kind, rounds := range pairs {
			said := struct{ Rounds, Faults, Pages int }{}
			fixture.Await(t, f.Cluster, "the pair plays on", fixture.LogsOf(kind, 1), func(line string) bool {
				return json.Unmarshal([]byte(line), &said) == nil && said.Rounds > rounds
			})
			if pairs[kind] = said.Rounds; said.Faults != 0 || said.Pages != 2048 {
				t.Errorf("the pair that shares %s memory says %+v", kind, said)
			}
		}
	}
	moves := func(to string) {
		t.Helper()
		for kind := range pairs {
			f.move(t, present, kind, to)
		}
		works()
	}
	works()
	f.restart(t, "alpha", present)
	moves("beta")
	moves("alpha")
	f.restart(t, "beta", present)
	moves("beta")
}

func (f *fleet) status(t *testing.T) api.ClusterStatus {
	t.Helper()
	return fixture.Read(t, f.Cluster, (*client.Client).Cluster)
}

// serves fails the test unless the operators' programs of both versions can do what operators do every day. They work
// side by side, each with a tree of its own.
func (f *fleet) serves(t *testing.T) {
	t.Helper()
	var operators sync.WaitGroup
	for tree, v := range map[string]version{"a": f.old, "b": present} {
		operators.Go(func() { t.Run(v.name, func(t *testing.T) { f.servesOne(t, v, tree) }) })
	}
	operators.Wait()
	f.lives(t)
	f.stage(t, "both operators are served")
}

func (f *fleet) servesOne(t *testing.T, v version, tree string) {
	for _, verb := range []string{"status", "list hosts", "list", "list moves", "list plans", "show service/" + tree} {
		f.ask(t, v, strings.Fields(verb)...)
	}
	f.ask(t, v, "doctor", tree, "--to", f.other(f.owners(t)[tree]))
	brief := "brief-" + tree
	f.ask(t, v, "run", brief, "--host", "alpha", "--", "echo", "done")
	f.AwaitState(t, brief, workload.Exited)
	if shown := tell[api.Workload](t, f, v, "show", "service/"+brief).Status.State; shown != workload.Exited {
		t.Errorf("a workload that has ended is shown as %s", shown)
	}
	if out := f.ask(t, v, "logs", brief); out != "done\n" {
		t.Errorf("it wrote %q", out)
	}
	f.ask(t, v, "rm", brief)
}

// other is the worker of two that is not called that.
func (f *fleet) other(worker string) string {
	if worker == "alpha" {
		return "beta"
	}
	return "alpha"
}

// move migrates a tree by a version's program.
func (f *fleet) move(t *testing.T, v version, tree, to string) {
	t.Helper()
	f.ask(t, v, "migrate", tree, "--to", to, "--probation", "100ms")
	f.moved(t, tree, to)
}

// during migrates a tree and calls f while it is copied.
func (f *fleet) during(t *testing.T, v version, tree, to string, do func()) {
	t.Helper()
	m := tell[api.Migration](t, f, v, "migrate", tree, "--to", to, "--probation", "100ms", "--bandwidth", "2MB", "--compression", "none", "--detach")
	do()
	f.ask(t, v, "watch", string(m.ID))
	f.moved(t, tree, to)
}

func (f *fleet) moved(t *testing.T, tree, to string) {
	t.Helper()
	f.lives(t)
	if now := f.owners(t)[tree]; now != to {
		t.Errorf("%s belongs to %s", tree, now)
	}
	from := f.other(to)
	f.stage(t, "%s moved from %s (%s) to %s (%s)", tree, from, f.runs[from].name, to, f.runs[to].name)
}

// drains moves everything off a host, by a plan.
func (f *fleet) drains(t *testing.T, v version, worker string) {
	t.Helper()
	f.ask(t, v, "drain", worker, "--probation", "100ms")
	for name, on := range f.owners(t) {
		if on == worker {
			t.Errorf("%s is still on %s", name, on)
		}
	}
	f.ask(t, v, "uncordon", worker)
	f.lives(t)
	f.stage(t, "%s was drained", worker)
}

// waitsFor fails the test unless the cluster has the previous level, and the status names a member that holds it back.
func (f *fleet) waitsFor(t *testing.T, member string) {
	t.Helper()
	fixture.Await(t, f.Cluster, "the status names "+member, (*client.Client).Cluster, func(s api.ClusterStatus) bool {
		return s.Format == protocol.Previous && strings.Contains(reason.Find(s.Reasons, reason.OlderRelease).Text, member)
	})
	if said := f.ask(t, present, "status"); !strings.Contains(said, member) {
		t.Errorf("drover status does not name %s:\n%s", member, said)
	}
}

// refuses fails the test unless a command of the present release fails with an error of a kind, and names a cause.
func (f *fleet) refuses(t *testing.T, kind errs.Kind, line, cause string) {
	t.Helper()
	a := f.try(t, present, strings.Fields(line)...)
	if !a.Is(kind) || !strings.Contains(strings.Join(strings.Fields(a.Out+" "+a.Complaint), " "), cause) {
		t.Errorf("drover %s is not %s with %q: %s", line, kind, cause, a)
	}
}

// rises returns once the cluster has the present level.
func (f *fleet) rises(t *testing.T) {
	t.Helper()
	fixture.Await(t, f.Cluster, "the record's format rises", (*client.Client).Cluster, func(s api.ClusterStatus) bool {
		return s.Format == protocol.Current
	})
	f.stage(t, "the record has format %d", protocol.Current)
}

// shutsOutTheOld fails the test unless the old release is kept out: a machine that wants to join is refused, a host that
// is put back to it gets no orders, and such a coordinator stops and does no harm.
func (f *fleet) shutsOutTheOld(t *testing.T) {
	t.Helper()
	spare, err := f.Bed.Host(t.Context(), "juno", host.Options{Address: "10.77.0.90/24"})
	fixture.Check(t, err)
	fixture.Check(t, spare.Install(f.old.drover, fixture.Program))
	for _, role := range []string{"coordinator", "worker"} {
		token := tell[api.Token](t, f, present, "token", "new", "--role", role)
		joined := fixture.Try(t, spare, fixture.Program, "join", "--token", token.Token, "--role", role, "--advertise", "10.77.0.90:7201")
		if !joined.Is(errs.Refused) || !strings.Contains(joined.Complaint, "juno runs drover 0.4.0") {
			t.Errorf("a %s of the old release is not refused by name: %s", role, joined)
		}
	}

	f.restart(t, "beta", f.old)
	f.refuses(t, errs.Unavailable, "migrate a --to beta", "host beta runs drover 0.4.0")
	f.restart(t, "beta", present)

	back := f.Coordinators[1]
	f.replace(t, back, f.old)
	if err := back.Daemon.Wait(t.Context()); err == nil || !strings.Contains(back.Daemon.Log(), "too old") {
		t.Errorf("a coordinator that was put back to the old release ends with %v", err)
	}
	f.lives(t)
	f.restart(t, back.Name, present)
}

// drills fails the test unless the trees can be restored from points that the other worker has stored.
func (f *fleet) drills(t *testing.T, trees ...string) {
	t.Helper()
	for _, tree := range trees {
		f.ask(t, present, "protect", tree, "--every", "1h")
		f.ask(t, present, "drill", tree)
		f.ask(t, present, "unprotect", tree)
	}
	f.lives(t)
	f.stage(t, "each release restored a point of the other")
}
