package recovery

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
	"drover/testenv/witness"
)

var (
	recoveries = flag.Int("recoveries", 2, "how many times the workload's host dies, or is cut off, in turn")
	seed       = flag.Uint64("seed", 0, "draws what is drawn; 0 takes DROVER_SEED")
)

const (
	name    = "counter"
	volume  = "/srv/recovery"
	service = "10.77.0.50:7000"
	hears   = "10.77.0.99:9000"
)

// TestAProtectedWorkloadComesBackWhenItsHostDies has the host of a protected workload die, and in the next round only
// be cut off, at drawn instants. Each time the workload is recovered on another host, goes on from its newest point, and
// is protected again. Before every tenth round only its worker is stopped.
func TestAProtectedWorkloadComesBackWhenItsHostDies(t *testing.T) {
	draws, begun := draw(t), time.Now()
	f := newField(t)
	f.Do(t, "run", name, "--host", "alpha", "--address", "10.77.0.50/24", "--volume", volume+":/data", "--",
		"sh", "-c", "counter -processes 2 -threads 1 -pages 64 -say 0 -witness "+hears+
			" -ledger /data & exec echo serve -listen "+service)
	f.Do(t, "protect", name, "--every", "1s")
	var answers [2][]time.Duration // of hosts that died, and of those that were cut off
	for n := range *recoveries {
		cut := n%2 == 1
		if n%10 == 0 {
			f.workerStands(t, time.Duration(draws.Int64N(int64(time.Second))))
		}
		answers[n%2] = append(answers[n%2], f.round(t, cut, time.Duration(draws.Int64N(int64(2*time.Second)))))
		if t.Failed() {
			t.Fatalf("in recovery %d; the host was only cut off: %t", n+1, cut)
		}
	}
	fmt.Printf("%d recoveries in %s\n", *recoveries, time.Since(begun).Round(time.Second))
	for i, what := range []string{"silent for 10 s", "silent just now"} {
		if all := answers[i]; len(all) > 0 {
			slices.Sort(all)
			fmt.Printf("of a host %s: clients had an answer %s after the command, at most %s\n", what, all[len(all)/2],
				all[len(all)-1])
		}
	}
}

// A tree in its host's network is told from others there by its cgroup.
func TestAWorkloadWithoutAnAddressIsNotHeardWhenItsHostComesBack(t *testing.T) {
	f := newField(t)
	f.Do(t, "run", name, "--host", "alpha", "--", "counter", "-processes", "1", "-pages", "64", "-say", "0", "-witness", hears)
	f.Do(t, "protect", name, "--every", "1h", "--to", "beta")
	alpha := f.Alpha
	f.cutOff(t, alpha)
	f.repair(t, alpha, true)
	f.speaks(t, alpha)

	f.cutOff(t, alpha)
	f.Do(t, "recover", name, "--off", "alpha", "--reason", "a test has struck it")
	// A point that was taken in the middle of a beat sends that beat from beta under alpha's name.
	hosttest.Eventually(t, "it counts on beta", func() bool { return f.heard.first("beta").Count > 0 })
	over := time.Now()
	f.repair(t, alpha, true)
	f.fenced(t, alpha)
	if err := f.heard.oneAnswers("alpha", "beta", over); err != nil {
		t.Error(err)
	}
}

// cutOff cuts a host's link, and returns when the coordinators miss it.
func (f *field) cutOff(t *testing.T, m *cluster.Member) {
	t.Helper()
	f.strike(t, m, true)
	f.AwaitSilent(t, m.Name)
}

// speaks returns when clients hear the workload from a host, and the coordinators that host.
func (f *field) speaks(t *testing.T, m *cluster.Member) {
	t.Helper()
	since := time.Now()
	hosttest.Eventually(t, "it is heard from "+m.Name, func() bool {
		return f.heard.last(m.Name, time.Now()).Seen.After(since) && f.Host(t, m.Name).State == "up"
	})
}

// fenced returns when a host has fenced its tree.
func (f *field) fenced(t *testing.T, m *cluster.Member) {
	t.Helper()
	f.AwaitWorkload(t, name, "the tree on "+m.Name+" is fenced", func(w api.Workload) bool {
		return slices.ContainsFunc(w.Copies, func(c api.Copy) bool {
			return c.Host == m.Name && c.State == workload.Fenced
		})
	})
}

// workerStands stops the owner's worker and says that its host is off. That is false, and no second copy may run.
func (f *field) workerStands(t *testing.T, after time.Duration) {
	t.Helper()
	owner := f.Member(t, f.protected(t).Owner)
	<-time.After(after)
	if err := owner.Daemon.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	f.AwaitSilent(t, owner.Name)
	refused := f.Ask(t, "recover", name, "--off", owner.Name, "--reason", "a test is mistaken")
	if err := owner.Daemon.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if !refused.Is(errs.Refused) || !strings.Contains(refused.Complaint, "is not off") {
		t.Fatalf("a recovery while the worker is stopped: %v", refused)
	}
	f.speaks(t, owner)
	since := time.Now()
	f.AwaitWorkload(t, name, "it has a new point", func(w api.Workload) bool { return isProtected(w) && w.Newest.Time.After(since) })
	f.onlyOn(t, owner.Name)
}

// field is a cluster with a client that hears the workload.
type field struct {
	*fixture.Cluster
	heard *heard
}

// three are the workers of most clusters here.
var three = []string{"alpha", "beta", "gamma"}

func newField(t testing.TB, moreCoordinators ...string) *field {
	t.Helper()
	f := &field{Cluster: fixture.New(t, cluster.Options{Coordinators: append([]string{"ceres"}, moreCoordinators...), Workers: three})}
	for _, w := range f.Workers {
		fixture.Check(t, os.MkdirAll(w.Path(volume), 0o755))
	}
	f.Install(t, "./testenv/victims/counter", "./testenv/victims/echo")
	f.heard = listen(t, f.AddClient(t, "10.77.0.99/24"), hears)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(f.Drover(context.WithoutCancel(t.Context()), "show", name))
		}
	})
	return f
}

// draw returns a generator for the seed of this run.
func draw(t testing.TB) *rand.Rand {
	t.Helper()
	if *seed == 0 {
		return testseed.Rand(t)
	}
	return rand.New(rand.NewPCG(*seed, 0))
}

// round recovers the workload once. It returns how long after the command a client had an answer.
func (f *field) round(t *testing.T, cut bool, after time.Duration) (answered time.Duration) {
	t.Helper()
	f.heard.begin()
	old := f.Member(t, f.protected(t).Owner)
	waits := f.waits(t)
	<-time.After(after)
	said := f.Workload(t, name)
	f.strike(t, old, cut)
	f.AwaitHost(t, old.Name, old.Name+" is silent", func(h api.Host) bool {
		return h.State == "silent" && (cut || time.Since(h.LastSeen) > 10*time.Second)
	})

	told := time.Now()
	r := fixture.Decode[api.Recovered](t, f.Cluster, "recover", name, "--off", old.Name, "--reason", "a test has struck it")
	t.Logf("the command took %s", time.Since(told).Round(time.Millisecond))
	waits.heardOfIt(t)
	f.answers(t)
	answered = time.Since(told).Round(time.Millisecond)
	f.goesOn(t, said, r)

	over := f.heard.first(r.Recovery.To).Seen // from here on the old host's copy must not answer
	f.repair(t, old, cut)
	f.AwaitUp(t, old.Name)
	if cut {
		f.fenced(t, old)
		f.Do(t, "rm", name, "--host", old.Name)
	}
	again := f.protected(t)
	if again.Owner != r.Recovery.To || slices.Contains(again.Newest.Hosts, again.Owner) {
		t.Errorf("%s belongs to %s, and its points are on %v", name, again.Owner, again.Newest.Hosts)
	}
	f.onlyOn(t, again.Owner)
	if err := f.heard.oneAnswers(old.Name, again.Owner, over); err != nil {
		t.Error(err)
	}
	return answered
}

// strike kills a host or cuts it off.
func (f *field) strike(t testing.TB, m *cluster.Member, cut bool) {
	t.Helper()
	err := m.Link().Cut()
	if !cut { // nobody hears its kernel close connections
		err = errors.Join(err, m.Kill(t.Context()))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// repair ends what strike has done.
func (f *field) repair(t testing.TB, m *cluster.Member, cut bool) {
	t.Helper()
	if cut {
		fixture.Check(t, m.Link().Heal())
	} else {
		fixture.Check(t, m.PowerOn(t.Context()))
	}
}

// goesOn fails the test unless the workload has gone on from a point that is not older than the newest one that said
// tells of, with the memory and the files of that instant.
func (f *field) goesOn(t *testing.T, said api.Workload, r api.Recovered) {
	t.Helper()
	hosttest.Eventually(t, "it counts on "+r.Recovery.To, func() bool { return f.heard.first(r.Recovery.To).Count > 0 })
	now := f.heard.first(r.Recovery.To).Count
	if r.Recovery.Point.Before(said.Newest.Time) {
		t.Errorf("it was recovered from the point of %s, and one of %s was known", r.Recovery.Point, said.Newest.Time)
	}
	if then := f.heard.last(said.Owner, r.Recovery.Point).Count; now <= then {
		t.Errorf("it goes on with beat %d, and had told of beat %d before the point", now, then)
	}
	if last := f.heard.last(said.Owner, time.Now()).Count; now > last+1 {
		t.Errorf("it goes on with beat %d, and had told of %d beats", now, last)
	}
	if err := witness.Ledger(f.Member(t, r.Recovery.To).Path(volume)).Holds(now); err != nil {
		t.Errorf("its volume: %v", err)
	}
}

// protected returns the workload once its tree has a restore point on another host.
func (f *field) protected(t *testing.T) api.Workload {
	t.Helper()
	return f.AwaitWorkload(t, name, "it is protected where it runs", isProtected)
}

func isProtected(w api.Workload) bool { return w.Newest != nil && w.Newest.Epoch == w.Epoch }

// answers returns when a client has an answer at the workload's address.
func (f *field) answers(t testing.TB) {
	t.Helper()
	hosttest.Eventually(t, "it answers at its address", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		conn, err := f.Client.Dial(ctx, "tcp", service)
		if err != nil {
			return false
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		_, err = conn.Write(binary.BigEndian.AppendUint64(nil, 1))
		if err == nil {
			_, err = io.ReadFull(conn, make([]byte, 16))
		}
		return err == nil
	})
}

// waiting is a client that has had an answer and only reads from then on, with nothing that would end a dead connection.
type waiting chan error

// waits connects a client that only waits, and returns when a restore point has its connection.
func (f *field) waits(t *testing.T) waiting {
	t.Helper()
	conn, err := f.Client.Dial(t.Context(), "tcp", service)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.(*net.TCPConn).SetKeepAlive(false); err != nil {
		t.Fatal(err)
	}
	answer := make([]byte, 16)
	if _, err = conn.Write(answer[:8]); err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	if err != nil {
		t.Fatal(err)
	}
	begun, w := time.Now(), make(waiting, 1)
	go func() {
		_, err := conn.Read(answer)
		w <- err
	}()
	f.AwaitWorkload(t, name, "a point has the client's connection", func(w api.Workload) bool {
		return w.Newest != nil && w.Newest.Time.After(begun)
	})
	return w
}

// heardOfIt returns when the client knows that its connection has ended, which must be by a reset.
func (w waiting) heardOfIt(t *testing.T) {
	t.Helper()
	begun := time.Now()
	select {
	case err := <-w:
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("a client that only waits: %v, want a reset", err)
		}
		t.Logf("a client that only waits knew %s after the command", time.Since(begun).Round(time.Millisecond))
	case <-time.After(time.Minute):
		t.Error("a client that only waits does not hear that its connection has ended")
	}
}

// onlyOn fails the test if there are processes of the workload on another host than its owner, or none there.
func (f *field) onlyOn(t *testing.T, owner string) {
	t.Helper()
	var copies []safety.Copy
	for _, w := range f.Workers {
		pids := hosttest.Run(t, w.Host, "sh", "-c",
			"cat $(find /sys/fs/cgroup/drover/"+name+" -name cgroup.procs 2>/dev/null) /dev/null")
		if len(strings.Fields(pids)) > 0 {
			copies = append(copies, safety.Copy{Host: w.Name, Runs: true, Whole: true})
		}
	}
	if err := safety.Settled(copies, owner); err != nil {
		t.Error(err)
	}
}
