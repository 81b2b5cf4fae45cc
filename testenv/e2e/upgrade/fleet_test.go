package upgrade

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/witness"
)

const clientAddress = "10.77.0.99"

// fleet is a cluster of three coordinators and two workers whose programs are replaced, with trees that are watched all the time.
type fleet struct {
	*fixture.Cluster
	old   version
	runs  map[string]version // what each member runs
	trees map[string]*witness.Witness
	begun time.Time
}

// newFleet makes a cluster of the previous release, with the tree a on alpha and b on beta.
func newFleet(t *testing.T) *fleet {
	t.Helper()
	old, err := released(t.Context(), previous)
	fixture.Check(t, err)
	f := &fleet{old: old, runs: map[string]version{}, trees: map[string]*witness.Witness{}, begun: time.Now()}
	f.Cluster = fixture.New(t, cluster.Options{Drover: old.drover, Coordinators: []string{"ceres", "pallas", "vesta"}})
	for _, m := range f.Members() {
		f.runs[m.Name] = old
	}
	for _, v := range []version{old, present} {
		fixture.Check(t, f.Coordinators[0].Install(v.drover, v.path()))
	}
	f.Install(t, "./testenv/victims/counter")
	f.AddClient(t, clientAddress+"/24")
	f.start(t, "a", "alpha")
	f.start(t, "b", "beta")
	f.stage(t, "the cluster runs")
	return f
}

// stage notes how far the test is.
func (f *fleet) stage(t *testing.T, what string, args ...any) {
	t.Helper()
	t.Logf("%3.0f s: %s", time.Since(f.begun).Seconds(), fmt.Sprintf(what, args...))
}

// start runs a tree that counts and writes to a file, and has a witness listen to it until the test ends.
func (f *fleet) start(t *testing.T, name, on string) {
	t.Helper()
	n := len(f.trees)
	address := fmt.Sprintf("%s:%d", clientAddress, 9000+n)
	conn, err := f.Client.ListenPacket(t.Context(), "udp4", address)
	fixture.Check(t, err)
	w, heard := &witness.Witness{}, make(chan error, 1)
	go func() { heard <- w.Listen(conn) }()
	t.Cleanup(func() {
		conn.Close()
		if err := <-heard; err != nil {
			t.Error(err)
		}
	})
	f.trees[name] = w
	files := "/srv/" + name
	for _, w := range f.Workers {
		hosttest.Run(t, w.Host, "mkdir", "-p", files)
	}
	f.ask(t, f.old, "run", name, "--host", on, "--address", fmt.Sprintf("10.77.0.%d/24", 50+n), "--volume", files+":"+files, "--",
		"counter", "-processes", "2", "-threads", "2", "-pages", "64", "-witness", address, "-status", files+"/status")
	f.lives(t)
}

// lives returns when every tree has beaten again, each on the host that the record says. It fails the test if one has ever gone back or has
// run twice.
func (f *fleet) lives(t *testing.T) {
	t.Helper()
	since, owners := time.Now(), f.owners(t)
	for name, w := range f.trees {
		owner := owners[name]
		hosttest.Eventually(t, name+" beats on "+owner, func() bool { last := w.Last(); return last.Seen.After(since) && last.Host == owner })
		if err := w.Err(); err != nil {
			t.Errorf("the tree %s: %v", name, err)
		}
	}
}

// try is Ask with the program of a version.
func (f *fleet) try(t *testing.T, v version, args ...string) fixture.Answer {
	t.Helper()
	return fixture.Try(t, f.Coordinators[0].Host, append([]string{v.path()}, args...)...)
}

// ask is Do with the program of a version.
func (f *fleet) ask(t *testing.T, v version, args ...string) string {
	t.Helper()
	a := f.try(t, v, args...)
	if a.Code != 0 {
		t.Fatalf("%s %s: %s", v.name, strings.Join(args, " "), a)
	}
	return a.Out
}

// tell is Decode with the program of a version.
func tell[T any](t *testing.T, f *fleet, v version, args ...string) (answer T) {
	t.Helper()
	out := f.ask(t, v, append(args, "--json")...)
	if err := json.Unmarshal([]byte(out), &answer); err != nil {
		t.Fatalf("%s %v printed %q: %v", v.name, args, out, err)
	}
	return answer
}

// owners are the hosts of all workloads, by the workload's name.
func (f *fleet) owners(t *testing.T) map[string]string {
	t.Helper()
	on := map[string]string{}
	for _, w := range fixture.Read(t, f.Cluster, (*client.Client).Workloads) {
		on[w.Name] = w.Owner
	}
	return on
}

// restart replaces a member's program by that of a version, as an operator does, and returns when everybody is well.
func (f *fleet) restart(t *testing.T, name string, v version) {
	t.Helper()
	f.replace(t, f.Member(t, name), v)
	f.AwaitWell(t, time.Now())
	f.stage(t, "%s runs %s", name, v.name)
}

// replace stops a member's daemon, if it runs, and starts that of a version.
func (f *fleet) replace(t *testing.T, m *cluster.Member, v version) {
	t.Helper()
	select {
	case <-m.Daemon.Ended():
	default:
		f.stop(t, m)
	}
	fixture.Check(t, m.Install(v.drover, fixture.Program))
	fixture.Check(t, m.Restart(t.Context()))
	f.runs[m.Name] = v
}

// stop ends a member's daemon as a service manager does. What a coordinator has recorded is compared then.
func (f *fleet) stop(t *testing.T, m *cluster.Member) {
	t.Helper()
	if err := m.Daemon.Stop(t.Context()); err != nil {
		t.Errorf("the %s of %s was told to end: %v", f.runs[m.Name].name, m.Name, err)
	}
	if slices.Contains(f.Coordinators, m) {
		f.sameToAll(t, m)
	}
}

// ledBy returns once a coordinator of a version leads. A leader of another version is killed. A follower of another
// version first misses some entries of the log, so that it cannot win the election.
func (f *fleet) ledBy(t *testing.T, v version) {
	t.Helper()
	leader := f.AwaitLeader(t)
	if f.runs[leader.Name] != v {
		var behind *cluster.Member
		for _, m := range f.Coordinators {
			if m != leader && f.runs[m.Name] != v {
				behind = m
				fixture.Check(t, m.Daemon.Kill(t.Context()))
				f.extendLog(t)
			}
		}
		killed := leader
		fixture.Check(t, killed.Daemon.Kill(t.Context()))
		if behind != nil {
			fixture.Check(t, behind.Restart(t.Context()))
		}
		elected := fixture.Await(t, f.Cluster, "another coordinator leads", (*client.Client).Cluster, func(s api.ClusterStatus) bool {
			return s.Leader != "" && s.Leader != killed.Name
		})
		fixture.Check(t, killed.Restart(t.Context()))
		f.AwaitWell(t, time.Now())
		if leader = f.AwaitLeader(t); f.runs[leader.Name] != v {
			t.Fatalf("%s was elected and %s leads, which does not run %s", elected.Leader, leader.Name, v.name)
		}
	}
	f.stage(t, "%s leads, which runs %s", leader.Name, v.name)
}

// extendLog records two changes that cancel each other.
func (f *fleet) extendLog(t *testing.T) {
	t.Helper()
	f.ask(t, present, "cordon", "alpha")
	f.ask(t, present, "uncordon", "alpha")
}
