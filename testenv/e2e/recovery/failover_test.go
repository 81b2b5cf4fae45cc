package recovery

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
	"drover/testenv/witness"
)

var (
	failures = flag.Int("failures", 4, "how many failures TestDrawnFailuresLeaveOneCopy goes through")
	only     = flag.String("failure", "", "draw only the failures whose name this regular expression matches")
)

const (
	workerProcess = "drover worker"
	keeperProcess = "drover keeper run"
	guardProcess  = "drover keeper guard"
	shortLease    = 2 * time.Second
)

// A slow machine may let a short lease run out at any time. So the tree has nowhere to go until the test wants that.
func TestALeaseFreezesThawsAndFailsOver(t *testing.T) {
	f := newField(t)
	alpha, beta := f.Alpha, f.Beta
	f.runLeased(t, "5m", "--every", "1h", "--to", "beta")
	f.leased(t)
	obstacle := alpha.Path("/run/drover/leases/" + name + ".json.new") // a lease that cannot be stored is not confirmed
	hosttest.Eventually(t, "the lease's file is blocked", func() bool {
		return os.MkdirAll(obstacle+"/full", 0o700) == nil // the worker would remove an empty directory as a failed draft
	})
	f.Do(t, "protect", name, "--auto", "--lease", "2s", "--detach")
	f.AwaitWorkload(t, name, "it says why the lease does not count", func(w api.Workload) bool {
		return fixture.HasReason(w.Reasons, reason.LeaseRefused)
	})
	resumeBeta := stop(t, beta, workerProcess)
	fixture.Check(t, os.RemoveAll(obstacle))
	f.AwaitWorkload(t, name, "the lease is confirmed", func(w api.Workload) bool { return w.Lease.Confirmed })

	for _, hang := range []string{keeperProcess, guardProcess} {
		resume := stop(t, alpha, workerProcess+"|"+hang)
		hosttest.Eventually(t, "it is frozen without "+hang, func() bool { return frozen(alpha) })
		resume()
		f.speaks(t, alpha)
	}

	f.commandEndsWithLease(t, alpha)

	resume := stop(t, alpha, workerProcess+"|"+keeperProcess+"|"+guardProcess) // only the kernel is left
	resumeBeta()
	hosttest.Eventually(t, "it is recovered on beta", func() bool { return f.heard.first("beta").Count > 0 })
	f.Do(t, "unprotect", name)
	f.answers(t)
	resume()
	f.fenced(t, alpha)
	if r := f.Workload(t, name).Recovery; r == nil || r.Off || !frozen(alpha) {
		t.Errorf("the recovery: %+v; the old tree is frozen: %t", r, frozen(alpha))
	}
	if err := f.heard.oneAnswers("alpha", "beta", f.heard.first("beta").Seen); err != nil {
		t.Error(err)
	}
	hosttest.Eventually(t, "the guards have ended", func() bool {
		guard := regexp.MustCompile(guardProcess)
		return len(alpha.Processes(guard))+len(beta.Processes(guard)) == 0
	})
	f.speaks(t, beta)

	copyLeft := func(h api.Health) bool {
		return slices.ContainsFunc(h.Checks, func(c api.Check) bool { return c.Code == reason.CopyLeft })
	}
	fixture.Await(t, f.Cluster, "health names the old tree", (*client.Client).Health, copyLeft)
	f.Do(t, "rm", name, "--host", "alpha")
	fixture.Await(t, f.Cluster, "health no longer does", (*client.Client).Health, func(h api.Health) bool { return !copyLeft(h) })
}

// TestPointHostsRenewALeaseWithoutTheCoordinator has the README's cluster: one coordinator, on a machine of its own.
func TestPointHostsRenewALeaseWithoutTheCoordinator(t *testing.T) {
	const length = 4 * time.Second
	f := newField(t)
	alpha, beta, coordinator := f.Alpha, f.Beta, f.Coordinators[0]
	f.runLeased(t, length.String(), "--every", "1h", "--to", "beta")
	f.leased(t)
	if said := f.Do(t, "drill", name); !regexp.MustCompile(`tcp \S*7000 +passed`).MatchString(said) {
		t.Errorf("a drill without probes has not tried its port:\n%s", said)
	}

	resumeCoordinator := stop(t, coordinator, "drover coordinator")
	unrenewed := time.Now().Add(2 * length)
	hosttest.Eventually(t, "it is heard two leases later", func() bool { return f.heard.last("alpha", time.Now()).Seen.After(unrenewed) })

	resumeBeta := stop(t, beta, workerProcess)
	hosttest.Eventually(t, "it is frozen without its point host too", func() bool { return frozen(alpha) })
	resumeBeta()
	resumed := time.Now()
	hosttest.Eventually(t, "the point host's return thaws it", func() bool { return f.heard.last("alpha", time.Now()).Seen.After(resumed) })

	// The coordinator returns, and only alpha cannot reach it.
	fixture.Sh(t, alpha.Host, "ip route add blackhole "+strings.Split(coordinator.Options.Address, "/")[0])
	resumeCoordinator()
	hosttest.Eventually(t, "it is recovered on beta", func() bool { return f.heard.first("beta").Count > 0 })
	if err := f.heard.oneAnswers("alpha", "beta", f.heard.first("beta").Seen); err != nil || !frozen(alpha) {
		t.Errorf("the old tree is frozen: %t; %v", frozen(alpha), err)
	}
}

func (f *field) runLeased(t testing.TB, length string, protection ...string) {
	t.Helper()
	f.Do(t, "run", name, "--host", "alpha", "--address", "10.77.0.50/24", "--volume", volume+":/data", "--",
		"sh", "-c", "counter -processes 2 -threads 1 -pages 64 -say 0 -witness "+hears+
			" -ledger /data & exec echo serve -listen "+service)
	f.Do(t, append([]string{"protect", name, "--auto", "--lease", length}, protection...)...)
}

// leased returns the workload once it runs, has a restore point, and its host renews its lease.
func (f *field) leased(t testing.TB) api.Workload {
	t.Helper()
	since := time.Now()
	return f.AwaitWorkload(t, name, "it runs under a lease", func(w api.Workload) bool {
		troubles := slices.DeleteFunc(w.Reasons, func(r reason.Reason) bool {
			return r.Code == reason.CopyLeft || r.Code == reason.MoveRefused || r.Code == reason.BlackoutTooLong
		})
		return w.Lease != nil && w.Lease.Confirmed && isProtected(w) && w.Migration == "" &&
			len(w.Lease.Guarantors.Current()) == w.Protection.Copies && !w.Lease.Guarantors.Changing() &&
			w.Status.State == workload.Running && len(troubles) == 0 && f.heard.last(w.Owner, time.Now()).Seen.After(since)
	})
}

func frozen(m *cluster.Member) bool {
	state, _ := os.ReadFile(m.Path("/sys/fs/cgroup/drover/" + name + "/cgroup.freeze"))
	return strings.HasPrefix(string(state), "1")
}

// signal signals the processes of a test host whose command lines match.
func signal(m *cluster.Member, which string, s syscall.Signal) int {
	pids := m.Processes(regexp.MustCompile(`^\S*(` + which + `)`))
	for _, pid := range pids {
		_ = syscall.Kill(pid, s) // it may have ended
	}
	return len(pids)
}

func stop(t testing.TB, m *cluster.Member, which string) (resume func()) {
	t.Helper()
	if signal(m, which, syscall.SIGSTOP) == 0 {
		t.Fatalf("%s has no %s", m.Name, which)
	}
	return func() { signal(m, which, syscall.SIGCONT) }
}

// BenchmarkFailover measures from the death of a host to the first answer on another one.
func BenchmarkFailover(b *testing.B) {
	f := newField(b)
	f.runLeased(b, "15s", "--every", "1s")
	for _, length := range []string{"15s", "15s", "2s", "2s", "2s", "2s", "2s"} {
		f.Do(b, "protect", name, "--auto", "--lease", length)
		old := f.Member(b, f.leased(b).Owner)
		f.heard.begin()
		died := time.Now()
		f.strike(b, old, false)
		f.heardElsewhere(b, old) // a connection that was begun earlier would wait for TCP's next try
		f.answers(b)
		sample.Times("lease "+length, time.Since(died))
		f.repair(b, old, false)
		f.leased(b)
	}
}

func (f *field) heardElsewhere(t testing.TB, old *cluster.Member) {
	t.Helper()
	hosttest.Eventually(t, "it runs on another host than "+old.Name, func() bool {
		return slices.ContainsFunc(f.Workers, func(m *cluster.Member) bool { return m != old && f.heard.first(m.Name).Count > 0 })
	})
}

// failure is something that befalls the workload's host or the coordinators.
type failure struct {
	name   string
	moves  bool // if it lasts, the workload is recovered
	frozen bool // and the old tree is frozen by then
	begin  func(m *cluster.Member) (repair func())
}

func (f *field) failures(t testing.TB) []failure {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	type member = *cluster.Member
	strike := func(cut bool) func(member) func() {
		return func(m member) func() { f.strike(t, m, cut); return func() { f.repair(t, m, cut) } }
	}
	hang := func(which ...string) func(member) func() {
		return func(m member) func() { return stop(t, m, strings.Join(which, "|")) }
	}
	kill := func(which ...string) func(member) func() {
		return func(m member) func() {
			signal(m, strings.Join(which, "|"), syscall.SIGKILL)
			return func() { fixture.Check(t, m.Restart(ctx)) }
		}
	}
	suspend := func(m member) func() {
		fixture.Check(t, m.Pause(ctx))
		return func() { fixture.Check(t, m.Resume(ctx)) }
	}
	both := func(a, b func()) func() { return func() { a(); b() } }
	leader := func() member { return f.AwaitLeader(t) }
	next := func(m member) member { return f.Workers[(slices.Index(f.Workers, m)+1)%len(f.Workers)] }
	move := func(m member, args ...string) {
		to := next(m).Name
		_, _ = f.Drover(ctx, "rm", name, "--host", to) // a fenced tree, if there is one
		if _, err := f.Drover(ctx, append([]string{"migrate", name, "--to", to}, args...)...); err != nil {
			fmt.Println(err)
		}
	}
	cut := strike(true)
	return []failure{
		{"power cut", true, false, strike(false)},
		{"link cut", true, true, cut},
		{"host suspended", true, false, suspend},
		{"worker killed", true, true, kill(workerProcess)},
		{"worker and keeper hang", true, true, hang(workerProcess, keeperProcess)},
		{"worker and guard killed", true, true, kill(workerProcess, guardProcess)},
		{"worker and keeper killed", true, true, kill(workerProcess, keeperProcess)},
		{"worker, keeper and guard hang", true, false, hang(workerProcess, keeperProcess, guardProcess)},
		{"link cut, keeper and guard hang", true, true, func(m member) func() { return both(hang(keeperProcess, guardProcess)(m), cut(m)) }},
		{"link cut, leader suspended", true, true, func(m member) func() { return both(suspend(leader()), cut(m)) }},
		{"leader cut off", false, false, func(member) func() { return cut(leader()) }},
		{"no majority", false, false, func(member) func() { return both(suspend(f.Coordinators[1]), suspend(f.Coordinators[2])) }},
		{"migration", false, false, func(m member) func() { move(m); return func() {} }},
		{"source is cut off while it copies", true, true, func(m member) func() {
			move(m, "--detach", "--bandwidth", "100KiB")
			return cut(m)
		}},
		{"source and target die while it copies", true, false, func(m member) func() {
			move(m, "--detach", "--bandwidth", "100KiB")
			return both(strike(false)(m), strike(false)(next(m)))
		}},
		{"source dies while it copies", true, false, func(m member) func() {
			move(m, "--detach", "--bandwidth", "100KiB")
			return strike(false)(m)
		}},
	}
}

// TestDrawnFailuresLeaveOneCopy strikes around a workload with a lease. Half of the failures last until the workload
// runs elsewhere, the others end about when its lease does.
func TestDrawnFailuresLeaveOneCopy(t *testing.T) {
	draws, f := draw(t), newField(t, "pallas", "vesta")
	all := slices.DeleteFunc(f.failures(t), func(one failure) bool { return !regexp.MustCompile(*only).MatchString(one.name) })
	f.runLeased(t, shortLease.String(), "--every", "1s", "--copies", "2")
	next := testseed.Next(t, all, *failures) // a few of all kinds in turn; more than there are kinds are drawn
	for n, was := 1, f.leased(t); n <= *failures; n++ {
		one := all[draws.IntN(len(all))]
		if n <= len(next) {
			one = next[n-1]
		}
		lasts, old := draws.IntN(2) == 0, f.Member(t, was.Owner)
		fmt.Printf("%3d %s %s: %s, lasting: %t", n, time.Now().Format(time.TimeOnly), old.Name, one.name, lasts)
		f.heard.begin()
		<-time.After(time.Duration(draws.Int64N(int64(time.Second))))
		repair := one.begin(old)
		if lasts && one.moves {
			if f.heardElsewhere(t, old); one.frozen && !frozen(old) && !f.traced(t, old) {
				t.Fatalf("the tree on %s is not frozen", old.Name)
			}
		} else {
			<-time.After(shortLease*3/4 + time.Duration(draws.Int64N(int64(shortLease/2))))
		}
		repair()
		f.leased(t)
		f.AwaitUp(t, old.Name)
		is := f.leased(t)
		fmt.Printf("; now on %s at epoch %d\n", is.Owner, is.Epoch)
		if turns := f.heard.turns(); turns > int(is.Epoch-was.Epoch) {
			t.Fatalf("two copies were heard: the speaker changed %d times in %d epochs", turns, is.Epoch-was.Epoch)
		}
		if r := is.Recovery; r != nil && r.Epoch > was.Epoch && r.Point.Before(was.Newest.Time) {
			t.Fatalf("it was recovered from the point of %s, and one of %s was known", is.Recovery.Point, was.Newest.Time)
		}
		fixture.Check(t, witness.Ledger(f.Member(t, is.Owner).Path(volume)).Holds(f.heard.last(is.Owner, time.Now()).Count))
		was = is
	}
}

// traced says whether CRIU has stopped all processes of the tree on a host.
func (f *field) traced(t testing.TB, m *cluster.Member) bool {
	t.Helper()
	return !strings.Contains(hosttest.Run(t, m.Host, "sh", "-c",
		"for p in $(cat /sys/fs/cgroup/drover/"+name+"/cgroup.procs); do cat /proc/$p/status; done"), "TracerPid:\t0")
}

// turns returns how often a beat came from another host than the one before it.
func (h *heard) turns() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := 1; i < len(h.beats); i++ {
		if h.beats[i].Host != h.beats[i-1].Host {
			n++
		}
	}
	return n
}
