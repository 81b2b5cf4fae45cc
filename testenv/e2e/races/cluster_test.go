package races

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// site is a cluster in which every process of drover has the race detector. The workloads have none.
type site struct{ *fixture.Cluster }

func newSite(t *testing.T) site {
	t.Helper()
	drover, err := built.RaceProgram(t.Context(), built.Drover)
	fixture.Check(t, err)
	bed, watched := hosttest.Bed(t), 0
	c := fixture.NewIn(t, bed, cluster.Options{
		Drover: drover, Coordinators: []string{"ceres", "pallas", "vesta"}, Workers: []string{"alpha", "beta", "gamma"},
		Progress: func(string) { // a step makes a host or starts drover, never both
			hosts := bed.Hosts()
			hosttest.FailOnRaces(t, hosts[watched:]...)
			watched = len(hosts)
		},
	})
	t.Cleanup(func() {
		for _, m := range c.Members() { // for its reports, if the test has ended while it was off
			if !m.Up() {
				fixture.Check(t, m.Boot(context.WithoutCancel(t.Context())))
			}
		}
	})
	c.Install(t, "./testenv/victims/counter", "./testenv/victims/dirtier")
	return site{c}
}

// together runs subtests at the same time, whatever -parallel says, and ends the test if one has failed.
func together(t *testing.T, all map[string]func(*testing.T)) {
	t.Helper()
	var running sync.WaitGroup
	for name, f := range all {
		running.Go(func() { t.Run(name, f) })
	}
	if running.Wait(); t.Failed() {
		t.FailNow()
	}
}

// The steps overlap so that the daemons' goroutines meet. The detector finds only accesses that really happen.
func TestAClusterDoesManyThingsAtOnceWithoutARace(t *testing.T) {
	s := newSite(t)
	s.Do(t, "network", "add", "inner", "172.16.128.0/24")
	s.do(t, "run busy --host alpha -- "+dirtier)
	output := s.start(t, "output", "logs busy --follow")
	events := s.start(t, "events", "notify --every 1s --json")
	metrics := s.start(t, "metrics", "metrics --listen "+metricsAt)
	stopAsking := s.keepAsking(t)

	together(t, map[string]func(*testing.T){
		"a live move":         func(t *testing.T) { s.Move(t, "busy", "beta") },
		"a move in a network": s.moveInANetwork,
		"a cold move":         s.moveCold,
		"a set":               s.moveASet,
		"rollbacks":           s.rollBack,
		"a restart by policy": s.crash,
		"points, and a drill": s.protect,
	})

	m := s.beginSlowly(t, "undecided", "beta")
	together(t, map[string]func(*testing.T){
		"a change of leader": s.replaceLeader,
		"a worker's restart": func(t *testing.T) { s.restartWorker(t, "gamma") },
	})
	s.AwaitWell(t, time.Now())
	s.Do(t, "limit", string(m.ID), "none")
	s.wantEnd(t, m.ID, migration.Done)

	together(t, map[string]func(*testing.T){
		"a drain":    func(t *testing.T) { s.do(t, "drain alpha --to beta --probation 500ms") },
		"a recovery": s.recover,
	})

	for _, w := range fixture.Read(t, s.Cluster, (*client.Client).Workloads) {
		s.AwaitWorkload(t, w.Name, w.Name+" runs on beta", func(w api.Workload) bool {
			return w.Owner == "beta" && w.Status.State == workload.Running
		})
	}
	said := len(output.Log())
	hosttest.Eventually(t, "the followed output goes on", func() bool { return strings.Contains(output.Log()[said:], `"faults":0`) })
	for _, event := range []string{"migration.done", "migration.rolled-back", "drill.passed", "plan.done", "workload.recovered"} {
		hosttest.Eventually(t, "the event "+event+" is told", func() bool { return strings.Contains(events.Log(), event) })
	}
	if scraped := s.scrape(t); !strings.Contains(scraped, "drover_") {
		t.Errorf("the metrics are %q", scraped)
	}
	stopAsking()

	for _, d := range []*host.Daemon{output, events, metrics} {
		stop(t, d)
	}
	for _, m := range s.Members() { // an orderly end has races of its own
		stop(t, m.Daemon)
	}
}

// The workloads check their own memory, and are nearly idle.
const (
	dirtier = "dirtier -memory 8M -working-set 1M -rate 200 -verify 5s"
	counter = "counter -processes 2 -threads 1 -pause 200ms -rest 200ms"
)

// do runs a command line whose words have no spaces.
func (s site) do(t *testing.T, line string) string {
	t.Helper()
	return s.Do(t, strings.Fields(line)...)
}

// start runs such a command line in the background.
func (s site) start(t *testing.T, name, line string) *host.Daemon {
	t.Helper()
	return hosttest.Start(t, s.Coordinators[0].Host, name, strings.Fields(fixture.Program+" "+line)...)
}

// stop ends a program that must still be running, and must end in order.
func stop(t *testing.T, d *host.Daemon) {
	t.Helper()
	select {
	case <-d.Ended():
		t.Errorf("%s has ended by itself", d.Name)
	default:
	}
	ctx, cancel := fixture.Context(t)
	defer cancel()
	if err := d.Stop(ctx); err != nil {
		t.Errorf("stop %s: %v", d.Name, err)
	}
}

func (s site) moveInANetwork(t *testing.T) {
	s.do(t, "run inner --host gamma --network inner --publish 8080 --volume /srv/inner:/srv/inner -- "+counter+" -status /srv/inner/status")
	s.Move(t, "inner", "alpha")
}

func (s site) moveCold(t *testing.T) {
	s.Do(t, "run", "cold", "--host", "beta", "--volume", "/srv/cold:/srv/cold", "--", "sh", "-c", "echo start >>/srv/cold/starts; exec sleep 1000")
	s.Move(t, "cold", "alpha", "--mode", "cold")
	hosttest.Eventually(t, "it has started again on its files", func() bool {
		return s.do(t, "exec cold -- cat /srv/cold/starts") == "start\nstart\n"
	})
}

func (s site) moveASet(t *testing.T) {
	s.do(t, "run left --host beta -- sleep 1000")
	s.do(t, "run right --host beta -- sleep 1000")
	s.Move(t, "left", "alpha", "--with", "right")
	s.AwaitWorkload(t, "right", "it has moved too", func(w api.Workload) bool { return w.Owner == "alpha" && w.Migration == "" })
}

// rollBack ends one move by ABORT and one by RECLAIM.
func (s site) rollBack(t *testing.T) {
	s.do(t, "run undecided --host alpha -- "+dirtier)
	m := s.beginSlowly(t, "undecided", "gamma")
	s.Do(t, "abort", string(m.ID))
	s.wantEnd(t, m.ID, migration.RolledBack)

	m = fixture.Decode[api.Migration](t, s.Cluster, strings.Fields("migrate undecided --to gamma --probation 10m --detach")...)
	s.AwaitMigration(t, m.ID, "its probation has begun", func(m api.Migration) bool { return m.Phase == migration.Released })
	s.kill(t, "gamma", "undecided")
	s.wantEnd(t, m.ID, migration.RolledBack)
}

// beginSlowly begins a move that keeps copying until its limit is lifted.
func (s site) beginSlowly(t *testing.T, name, to string) api.Migration {
	t.Helper()
	m := fixture.Decode[api.Migration](t, s.Cluster, "migrate", name, "--to", to, "--bandwidth", "32KiB", "--compression", "none", "--probation", "500ms", "--detach")
	return s.AwaitMigration(t, m.ID, "it copies", func(m api.Migration) bool { return m.Phase == migration.Copying })
}

func (s site) wantEnd(t *testing.T, id migration.ID, want migration.Phase) {
	t.Helper()
	if m := s.AwaitEnd(t, id); m.Phase != want {
		t.Fatalf("the migration of %s has ended as %s, not %s: %s", m.Workload, m.Phase, want, m.Reason)
	}
}

// kill kills the tree that a workload has on a host, and returns its pid.
func (s site) kill(t *testing.T, on, name string) int {
	t.Helper()
	w := s.AwaitWorkload(t, name, "it has a tree on "+on, func(w api.Workload) bool { return w.Owner == on && w.Status.Pid != 0 })
	fixture.Sh(t, s.Member(t, on).Host, fmt.Sprintf("echo 1 >/sys/fs/cgroup/drover/%s/cgroup.kill", name))
	return w.Status.Pid
}

func (s site) crash(t *testing.T) {
	s.do(t, "run crashing --host beta --restart always -- sleep 1000")
	for range 2 {
		killed := s.kill(t, "beta", "crashing")
		s.AwaitWorkload(t, "crashing", "it runs again", func(w api.Workload) bool {
			return w.Status.State == workload.Running && w.Status.Pid != killed
		})
	}
}

func (s site) protect(t *testing.T) {
	s.do(t, "run db --host gamma --volume /srv/db:/srv/db -- "+counter+" -status /srv/db/status")
	s.do(t, "protect db --every 5s --keep 1m --to beta --auto --lease 5m")
	s.do(t, "drill db --command true")
	s.awaitPoint(t)
	s.do(t, "points verify db")
}

// awaitPoint waits for a restore point from after the call.
func (s site) awaitPoint(t *testing.T) {
	t.Helper()
	since := time.Now()
	s.AwaitWorkload(t, "db", "it has a new point", func(w api.Workload) bool { return w.Newest != nil && w.Newest.Time.After(since) })
}

func (s site) replaceLeader(t *testing.T) {
	old := s.AwaitLeader(t)
	fixture.Check(t, old.Daemon.Kill(t.Context()))
	fixture.Await(t, s.Cluster, "another coordinator leads", (*client.Client).Cluster, func(c api.ClusterStatus) bool {
		return c.Leader != "" && c.Leader != old.Name
	})
	fixture.Check(t, old.Restart(t.Context()))
}

func (s site) restartWorker(t *testing.T, name string) {
	m := s.Member(t, name)
	stop(t, m.Daemon)
	fixture.Check(t, m.Restart(t.Context()))
	s.AwaitUp(t, name)
	s.awaitPoint(t)
}

func (s site) recover(t *testing.T) {
	gamma := s.Member(t, "gamma")
	fixture.Check(t, gamma.Kill(t.Context()))
	s.AwaitSilent(t, "gamma")
	s.do(t, "recover db --off gamma --reason unplugged")
	fixture.Check(t, gamma.PowerOn(t.Context()))
	s.AwaitUp(t, "gamma")
}
