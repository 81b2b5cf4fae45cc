package programs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/testenv/pgload"
)

// killer returns a function that kills all processes of a workload of `drover run` on a host.
func killer(t *testing.T, m *cluster.Member, name string) func() {
	return func() { on(t, m, "echo 1 > /sys/fs/cgroup/drover/"+name+"/cgroup.kill") }
}

func TestADeathInProbationLosesNoCommit(t *testing.T) {
	s := newCluster(t)
	db := &pgload.Server{Name: "db", Dir: "/srv/db", Address: "10.77.0.52", Buffers: "4MB", Client: s.Client}
	fixture.Check(t, db.Create(t.Context(), s.Alpha.Host))
	s.Do(t, append([]string{"run", "db", "--host", "alpha", "--address", db.Address + "/24", "--volume", "/srv/db:/srv/db", "--"}, db.Command()...)...)
	s.Do(t, "run", "mailer", "--host", "alpha", "--", "sleep", "1d")
	clients, err := db.Count(context.WithoutCancel(t.Context()), 2, 20*time.Millisecond)
	fixture.Check(t, err)
	t.Cleanup(clients.Stop)
	hasAllCommits := func() { // and gets one more of each client
		t.Helper()
		ctx, cancel := fixture.Context(t)
		defer cancel()
		fixture.Check(t, clients.Verify(ctx, false))
	}

	t.Log("a small member dies, and the database stays as it is")
	started := s.Workload(t, "db").Restarts
	m := crashesInProbation(t, s, "mailer", s.Beta, func() {
		hasAllCommits()
		s.Refuses(t, errs.Conflict, nil, "abort", "db")
		killer(t, s.Beta, "mailer")()
	}, "--with", "db")
	awaitSettled(t, s, "db")
	hasAllCommits()
	if w := s.Workload(t, "db"); w.Owner != "beta" || w.Restarts != started {
		t.Fatalf("db is on %s after %d restarts", w.Owner, w.Restarts)
	}
	if a := s.Ask(t, "watch", string(m.ID)); !a.Is(errs.Failed) || !strings.Contains(a.Complaint, "lost its memory") {
		t.Errorf("the move's command ends with %v", a)
	}
	s.Do(t, "prove", string(m.ID))
	if said := s.Do(t, "show", "mailer"); !strings.Contains(said, "drover continue mailer --host alpha --force") {
		t.Errorf("the kept source is not shown:\n%s", said)
	}
	s.Refuses(t, errs.Refused, nil, "migrate", "db", "--to", "alpha")
	s.Do(t, "rm", "mailer", "--host", "alpha")

	t.Log("the database dies, and recovers from its newest files")
	crashesInProbation(t, s, "db", s.Alpha, func() {
		hasAllCommits()
		killer(t, s.Alpha, "db")()
	})
	hasAllCommits()
}

// keepsNotes starts the workload app on alpha, with "alpha" in a variable and in its volume.
func keepsNotes(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	runObedient(t, s, "app", "--volume", "/srv/notes:/notes", "--", "sh")
	obeys(t, s, s.Alpha, "app", "mind=alpha; echo alpha > /notes/file; sync", "")
}

// writesAndDies moves app to beta, where it writes to its volume and is killed.
func writesAndDies(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	crashesInProbation(t, s, "app", s.Beta, func() {
		obeys(t, s, s.Beta, "app", "echo beta >> /notes/file", "")
		killer(t, s.Beta, "app")()
	})
	soon(t, s.Beta, "test -p /proc/$(head -1 /sys/fs/cgroup/drover/app/cgroup.procs)/root/dev/shm/orders")
	obeys(t, s, s.Beta, "app", "echo $mind; cat /notes/file", "alpha beta")
}

func TestAKeptSourceCanGoOn(t *testing.T) {
	s := newCluster(t)
	keepsNotes(t, s)
	writesAndDies(t, s)
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	s.AwaitWell(t, time.Now())
	s.Do(t, "stop", "app")
	s.Do(t, "continue", "app", "--host", "alpha", "--force")
	obeys(t, s, s.Alpha, "app", "echo $mind; cat /notes/file", "alpha alpha")
	on(t, s.Beta, "grep beta /srv/notes/file")

	s.Do(t, "rm", "app", "--host", "beta")
	s.Move(t, "app", "beta")
	obeys(t, s, s.Beta, "app", "echo $mind", "alpha")
}

func TestAKeptSourceMakesWayForAFailover(t *testing.T) {
	s := newCluster(t)
	keepsNotes(t, s)
	writesAndDies(t, s)
	s.Do(t, "protect", "app", "--every", "1h", "--auto", "--lease", "3s")
	newestPoint(t, s, "app")
	s.AwaitWorkload(t, "app", "its lease is confirmed", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })
	powerOff(t, s.Beta)
	s.AwaitWorkload(t, "app", "it runs on alpha", func(w api.Workload) bool { return w.Owner == "alpha" && w.Status.State == workload.Running })
	obeys(t, s, s.Alpha, "app", "cat /notes/file", "alpha beta")
	if log := s.Alpha.Daemon.Log(); strings.Contains(log, "cannot clean up") {
		t.Errorf("the hold of the kept source was in the way:\n%s", log)
	}
}

func TestAServiceOutlastsThePointHostThatItHasJustMovedTo(t *testing.T) {
	s := newCluster(t)
	keepsNotes(t, s)
	s.Do(t, "protect", "app", "--every", "1h")
	before := newestPoint(t, s, "app")
	s.Move(t, "app", "beta")
	powerOff(t, s.Beta)
	s.AwaitSilent(t, "beta")
	points := fixture.Decode[api.PointList](t, s, "list", "points", "app").Points
	if !slices.ContainsFunc(points, func(p api.Point) bool { return p.Host == "alpha" && !p.Time.Before(before.Time) }) {
		t.Fatalf("alpha has no point: %+v", points)
	}
	s.Do(t, "recover", "app", "--off", "beta", "--reason", "a test has switched it off")
	obeys(t, s, s.Alpha, "app", "echo $mind; cat /notes/file", "alpha alpha")
}

func TestAKeptSourceGoesAfterADay(t *testing.T) {
	s := newCluster(t)
	s.Remember(t)
	keepsNotes(t, s)
	writesAndDies(t, s)
	until := s.Workload(t, "app").Copies[0].KeptUntil
	if left := time.Until(until); left < 23*time.Hour || left > 24*time.Hour {
		t.Errorf("the source is kept for %s", left)
	}

	// The day passes in the worker's record.
	fixture.Check(t, s.Alpha.Daemon.Kill(t.Context()))
	yesterday := until.Add(-48 * time.Hour).UTC().Format(time.DateOnly)
	on(t, s.Alpha, `sed -i -E 's/("until": ?")[0-9-]+/\1`+yesterday+`/' $(grep -rl '"kept"' /var/lib/drover/workloads/app)`)
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	s.AwaitWorkload(t, "app", "its kept source is gone", func(w api.Workload) bool { return len(w.Copies) == 0 })
	obeys(t, s, s.Beta, "app", "cat /notes/file", "alpha beta")
	s.Do(t, "rm", "--force", "app")
	s.NothingLeft(t, func(line string) bool { return strings.Contains(line, "/srv/notes") })
}

func TestWritesOutlastATargetThatIsLostInProbation(t *testing.T) {
	s := newCluster(t)
	keepsNotes(t, s)
	// writesOn begins a move, and returns once app has written on the target, after the flush of its files.
	writesOn := func(to *cluster.Member) migration.ID {
		t.Helper()
		id := fixture.Decode[api.Migration](t, s, "migrate", "app", "--to", to.Name, "--probation", "10m", "--detach").ID
		s.AwaitMigration(t, id, "its release", func(m api.Migration) bool { return m.Phase == migration.Released })
		soon(t, to, `grep -rq '"flushed"' /var/lib/drover/workloads/app`)
		obeys(t, s, to, "app", "echo "+to.Name+" >> /notes/file; sync", "")
		return id
	}

	t.Log("the target reboots, and starts the service on its files")
	id := writesOn(s.Beta)
	powerOff(t, s.Beta)
	powerOn(t, s.Beta)
	if m := s.AwaitEnd(t, id); m.Crash.Code == "" {
		t.Fatalf("the move has ended as %s: %+v", m.Phase, m.Reasons)
	}
	s.AwaitState(t, "app", workload.Running)
	soon(t, s.Beta, "test -p /proc/$(head -1 /sys/fs/cgroup/drover/app/cgroup.procs)/root/dev/shm/orders")
	obeys(t, s, s.Beta, "app", "mind=beta; cat /notes/file", "alpha beta")
	s.Do(t, "rm", "app", "--host", "alpha")

	t.Log("the target is cut off; only a person goes back, and what was written there is set aside")
	id = writesOn(s.Alpha)
	fixture.Check(t, errors.Join(s.Alpha.Link().Cut(), s.Alpha.Kill(t.Context())))
	s.AwaitSilent(t, "alpha")
	s.Insist(t, "resolve", string(id), "--off", "alpha", "--reason", "a test has struck it")
	s.AwaitEnd(t, id)
	obeys(t, s, s.Beta, "app", "echo $mind; cat /notes/file", "beta alpha beta")
	fixture.Check(t, errors.Join(s.Alpha.PowerOn(t.Context()), s.Alpha.Link().Heal()))
	soon(t, s.Alpha, "cat /srv/notes.drover-set-aside*/file | xargs | grep 'alpha beta alpha'")
}

func TestAContainerThatHasWrittenStaysOnItsTarget(t *testing.T) {
	for manager, hosts := range map[string]func(*testing.T) *fixture.Cluster{
		"podman": func(t *testing.T) *fixture.Cluster { return podmanCluster(t, true) },
		"docker": func(t *testing.T) *fixture.Cluster { return dockerCluster(t, "") },
	} {
		t.Run(manager, func(t *testing.T) {
			s := hosts(t)
			on(t, s.Alpha, manager+" run -d --name db small sleep inf")
			s.Do(t, "adopt", "db", "--container", manager+":db", "--host", "alpha")
			crashesInProbation(t, s, "db", s.Beta, func() {
				on(t, s.Beta, "pid=$("+manager+" inspect db -f '{{.State.Pid}}'); [ $pid -gt 1 ]; echo told > /proc/$pid/root/new; kill -9 $pid")
			})
			on(t, s.Beta, manager+" exec db cat /new | grep told")
			s.Do(t, "rm", "db", "--host", "alpha")
			s.Move(t, "db", "alpha")
			on(t, s.Alpha, manager+" exec db cat /new | grep told")
		})
	}
}
