package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/witness"
)

const (
	droverPath = "/usr/local/bin/drover"
	client     = "10.77.0.99"
)

// fleet is a cluster of three coordinators and two workers whose programs are replaced, with trees that are watched all the time.
type fleet struct {
	*cluster.Cluster
	old    version
	format int // the newest that old reads
	client *host.Host
	runs   map[string]version // what each member runs
	trees  map[string]*witness.Witness
	begun  time.Time
}

// newFleet makes a cluster of a release, with the tree a on alpha and b on beta.
func newFleet(t *testing.T, old version, format int) *fleet {
	t.Helper()
	bed := hosttest.Bed(t)
	f := &fleet{old: old, format: format, runs: map[string]version{}, trees: map[string]*witness.Witness{}, begun: time.Now()}
	var err error
	f.Cluster, err = cluster.New(t.Context(), bed, cluster.Options{Drover: old.drover, Coordinators: []string{"ceres", "pallas", "vesta"}, Workers: []string{"alpha", "beta"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range f.members() {
		f.runs[m.Name] = old
	}
	for _, v := range []version{old, present} {
		f.install(t, f.Coordinators[0].Host, v.drover, "/usr/local/bin/"+v.name)
	}
	for _, w := range f.Workers {
		f.install(t, w.Host, counter, "/usr/local/bin/counter")
	}
	if f.client, err = bed.Host(t.Context(), "client", host.Options{Address: client + "/24"}); err != nil {
		t.Fatal(err)
	}
	f.start(t, "a", "alpha")
	f.start(t, "b", "beta")
	f.stage(t, "the cluster runs")
	return f
}

func (f *fleet) install(t *testing.T, h *host.Host, program, at string) {
	t.Helper()
	if err := h.Install(program, at); err != nil {
		t.Fatal(err)
	}
}

func (f *fleet) members() []*cluster.Member { return slices.Concat(f.Coordinators, f.Workers) }

func (f *fleet) member(name string) *cluster.Member {
	all := f.members()
	return all[slices.IndexFunc(all, func(m *cluster.Member) bool { return m.Name == name })]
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
	address := fmt.Sprintf("%s:%d", client, 9000+n)
	conn, err := f.client.ListenPacket(t.Context(), "udp4", address)
	if err != nil {
		t.Fatal(err)
	}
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

// try runs an operator's verb with the program of a version.
func (f *fleet) try(t *testing.T, v version, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), hosttest.Patience)
	defer cancel()
	cmd := f.Coordinators[0].Command(ctx, append([]string{"/usr/local/bin/" + v.name}, args...)...)
	cmd.Env = append(cmd.Env, "DROVER_COORDINATORS=10.77.0.11:7201,10.77.0.12:7201,10.77.0.13:7201")
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", v.name, strings.Join(args, " "), err, bytes.TrimSpace(said.Bytes()))
	}
	return string(out), err
}

// ask runs a verb that must succeed.
func (f *fleet) ask(t *testing.T, v version, args ...string) string {
	t.Helper()
	out, err := f.try(t, v, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// tell decodes what a verb says with --json.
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
	for _, w := range tell[[]api.Workload](t, f, present, "workloads") {
		on[w.Name] = w.Owner
	}
	return on
}

func (f *fleet) leader(t *testing.T) string {
	t.Helper()
	var s api.ClusterStatus
	hosttest.Eventually(t, "somebody leads", func() bool {
		out, err := f.try(t, present, "status", "--json")
		return err == nil && json.Unmarshal([]byte(out), &s) == nil && s.Leader != ""
	})
	return s.Leader
}

// restart replaces a member's program by that of a version, as an operator does, and returns when everybody is well.
func (f *fleet) restart(t *testing.T, name string, v version) {
	t.Helper()
	f.replace(t, f.member(name), v)
	f.well(t)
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
	f.install(t, m.Host, v.drover, droverPath)
	if err := m.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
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

// ledBy returns once a coordinator of that version leads: one of another version that leads is killed, and started again, until chance has it so.
func (f *fleet) ledBy(t *testing.T, v version) {
	t.Helper()
	leader := ""
	hosttest.Eventually(t, v.name+" leads", func() bool {
		if leader = f.leader(t); f.runs[leader] == v {
			return true
		}
		if err := f.member(leader).Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		f.well(t)
		return false
	})
	f.stage(t, "%s leads, which runs %s", leader, v.name)
}

// well returns once every coordinator answers and every worker has been heard of again.
func (f *fleet) well(t *testing.T) {
	t.Helper()
	since := time.Now()
	hosttest.Eventually(t, "all coordinators and workers are well", func() bool {
		var s api.ClusterStatus
		var hosts []api.Host
		for of, v := range map[string]any{"status": &s, "hosts": &hosts} {
			out, err := f.try(t, present, of, "--json")
			if err != nil || json.Unmarshal([]byte(out), v) != nil {
				return false
			}
		}
		return s.Leader != "" && !slices.ContainsFunc(s.Coordinators, func(c api.CoordinatorState) bool { return !c.Healthy }) &&
			!slices.ContainsFunc(hosts, func(h api.Host) bool { return !h.LastSeen.After(since) })
	})
}
