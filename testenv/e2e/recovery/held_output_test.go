package recovery

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/engine/conns"
	"drover/internal/errs"
	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	crowds "drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
	"drover/testenv/redisload"
)

var (
	powerCuts = flag.Int("powercuts", 1, "how many times the host of a redis with held output loses its power")
	heldLong  = flag.Bool("held-long", false, "a redis of 64 MiB, what held output costs, and all other faults")
	heldAuto  = flag.Bool("held-auto", false, "the redis is recovered by its lease")
)

const redisAt = "10.77.0.50:6379"

// TestHeldOutputKeepsConnectionsAndAnswers has clients count over connections that they never open again.
func TestHeldOutputKeepsConnectionsAndAnswers(t *testing.T) {
	f, draws := newField(t), draw(t)
	f.Do(t, "run", name, "--host", "alpha", "--address", "10.77.0.50/24", "--",
		"redis-server", "--save", "", "--appendonly", "no", "--bind", "0.0.0.0", "--protected-mode", "no")
	if *heldLong {
		if _, err := redisload.Fill(t.Context(), f.dialRedis(t), 64<<20); err != nil {
			t.Fatal(err)
		}
		f.measure(t, "unprotected")
	}
	to := "anywhere"
	if !*heldLong && *powerCuts == 1 {
		to = "beta" // on a slow machine it may seem silent, and must not be replaced just before the power cut
	}
	f.Do(t, "protect", name, "--hold-output", "--every", "1h", "--to", to, "--detach")
	if *heldAuto {
		f.Do(t, "protect", name, "--auto", "--lease", "5s")
	}
	if f.held(t); *heldLong {
		f.measure(t, "held output")
		f.dialRedis(t)
		f.AwaitWorkload(t, name, "an idle connection causes no points", func(w api.Workload) bool {
			return time.Since(w.Status.Points.Newest) > 4*time.Second
		})
		f.Do(t, "drill", name, "--command", "redis-cli ping") // which closes the point's connections
	}
	idle, err := crowds.Connect(t.Context(), f.Client, redisAt, crowds.Redis, conns.Least+8) // so that the points hide them from CRIU
	fixture.Check(t, err)
	defer idle.Close()
	clients := f.count(t, 8)
	if *heldLong && *powerCuts > 0 {
		f.otherFaults(t, clients)
	}
	var waits []time.Duration
	for n := range *powerCuts {
		old := f.Member(t, f.held(t).Owner)
		clients.goOn(t)
		<-time.After(time.Duration(draws.Int64N(int64(300 * time.Millisecond))))
		f.strike(t, old, false)
		r := f.recoverFrom(t, old)
		recovered := time.Now()
		if !r.Resumed {
			t.Fatalf("power cut %d: the connections were not restored: %+v", n+1, r)
		}
		clients.goOn(t)
		waits = append(waits, time.Since(recovered).Round(time.Millisecond))
		_, err := idle.Check()
		fixture.Check(t, err)
		t.Logf("power cut %d: all clients had answers %s after the recovery", n+1, waits[n])
		if n+1 < *powerCuts {
			f.repair(t, old, false)
		}
	}
	if !*heldLong {
		return
	}
	f.held(t)
	f.Do(t, "unprotect", name)
	f.AwaitWorkload(t, name, "its output passes", func(w api.Workload) bool { return !w.Status.OutputHeld })
	clients.goOn(t)
	if slices.Sort(waits); len(waits) > 0 {
		fmt.Printf("%d power cuts: no connection broke, no answer was contradicted; all clients had answers %s after "+
			"the recovery, at most %s\n", len(waits), waits[len(waits)/2], waits[len(waits)-1])
	}
}

// otherFaults kills the worker and the point host, and moves the workload.
func (f *field) otherFaults(t *testing.T, clients *counters) {
	t.Helper()
	owner := f.Member(t, f.held(t).Owner)
	probe := f.dialRedis(t)
	if err := owner.Daemon.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	f.AwaitSilent(t, owner.Name)
	_ = probe.SetDeadline(time.Now().Add(time.Second))
	fmt.Fprint(probe, "PING\r\n")
	if n, _ := probe.Read(make([]byte, 1)); n > 0 {
		t.Fatal("it answers without its worker")
	}
	if err := owner.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	clients.goOn(t)

	keeps, struck := f.Member(t, f.held(t).Newest.Hosts[0]), time.Now()
	f.strike(t, keeps, false)
	clients.goOn(t)
	fmt.Printf("clients waited %s when the point host died\n", time.Since(struck).Round(time.Millisecond))
	f.repair(t, keeps, false)
	f.AwaitUp(t, keeps.Name)

	if a := f.Ask(t, "migrate", name, "--to", keeps.Name, "--dry-run"); !a.Is(errs.Refused) || !strings.Contains(a.Complaint, "would interrupt") {
		t.Errorf("a dry run: %s", a)
	}
	f.Move(t, name, keeps.Name)
	clients.goOn(t)
}

// held returns the workload once its output is held where it runs.
func (f *field) held(t *testing.T) api.Workload {
	t.Helper()
	return f.AwaitWorkload(t, name, "its output is held", func(w api.Workload) bool {
		return isProtected(w) && w.Status.Points != nil && w.Status.Points.Covered
	})
}

// recoverFrom recovers the workload from a dead host.
func (f *field) recoverFrom(t *testing.T, dead *cluster.Member) api.Recovery {
	t.Helper()
	if *heldAuto {
		return *f.AwaitWorkload(t, name, "it is recovered", func(w api.Workload) bool { return w.Owner != dead.Name && w.Recovery != nil }).Recovery
	}
	var r api.Recovered
	out := f.Insist(t, "--json", "recover", name, "--off", dead.Name, "--reason", "a test has struck it")
	fixture.Check(t, json.Unmarshal([]byte(out), &r))
	return r.Recovery
}

func (f *field) dialRedis(t *testing.T) (conn net.Conn) {
	t.Helper()
	hosttest.Eventually(t, "redis listens", func() bool {
		var err error
		conn, err = f.Client.Dial(t.Context(), "tcp", redisAt)
		return err == nil
	})
	t.Cleanup(func() { conn.Close() })
	return conn
}

// counters are clients that each raise a key of their own and a shared one. Every other one also has a large value
// echoed, so that the sockets' queues are not empty.
type counters struct {
	conns []net.Conn
	tasks sync.WaitGroup

	mu      sync.Mutex
	answers []int        // by client
	told    map[int]bool // values of the shared key
	err     error
}

func (f *field) count(t *testing.T, n int) *counters {
	t.Helper()
	c, prefix := &counters{answers: make([]int, n), told: map[int]bool{}}, fmt.Sprint(time.Now().UnixNano())
	t.Cleanup(c.close)
	for i := range n {
		conn := f.dialRedis(t)
		c.conns = append(c.conns, conn)
		c.tasks.Go(func() {
			err := c.run(conn, prefix, i)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.err = errors.Join(c.err, fmt.Errorf("client %d: %w", i, err))
		})
	}
	return c
}

func (c *counters) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
	c.tasks.Wait()
}

func (c *counters) run(conn net.Conn, prefix string, i int) error {
	in := bufio.NewReader(conn)
	for want := 1; ; want++ {
		value := strings.Repeat(fmt.Sprintf("%08d", want), 1+i%2*1000)
		fmt.Fprintf(conn, "INCR %s-%d\r\nINCR %[1]s\r\nECHO %[3]s\r\n", prefix, i, value) // reading tells of a failure
		var own, shared, size int
		var echo string
		if _, err := fmt.Fscanf(in, ":%d\n:%d\n$%d\n%s\n", &own, &shared, &size, &echo); err != nil {
			return err
		}
		c.mu.Lock()
		twice := c.told[shared]
		c.told[shared], c.answers[i] = true, want
		c.mu.Unlock()
		if own != want || twice || echo != value {
			return fmt.Errorf("request %d: got %d; %d was told before: %t; echo is right: %t", want, own, shared, twice,
				echo == value)
		}
		<-time.After(time.Duration(1+i) * 5 * time.Millisecond)
	}
}

// goOn returns when every client has the answer to a request that it sends from now on.
func (c *counters) goOn(t *testing.T) {
	t.Helper()
	c.mu.Lock()
	before := slices.Clone(c.answers)
	c.mu.Unlock()
	for i, had := range before {
		hosttest.Eventually(t, fmt.Sprint("client ", i, " has answers"), func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.err != nil {
				t.Fatal(c.err)
			}
			return c.answers[i] > had+1
		})
	}
}

// measure prints the latency and the throughput of writes.
func (f *field) measure(t *testing.T, what string) {
	t.Helper()
	for _, load := range []struct{ clients, pipeline int }{{1, 1}, {20, 1}, {20, 1000}} {
		var conns []net.Conn
		for range load.clients {
			conns = append(conns, f.dialRedis(t))
		}
		var tasks sync.WaitGroup
		took, begun := make([][]time.Duration, load.clients), time.Now()
		for i, conn := range conns {
			tasks.Go(func() {
				defer conn.Close()
				_ = conn.SetDeadline(begun.Add(hosttest.Patience))
				requests := strings.Repeat(fmt.Sprintf("SET load-%d value\r\n", i), load.pipeline)
				for answers := make([]byte, len("+OK\r\n")*load.pipeline); time.Since(begun) < 4*time.Second; {
					asked := time.Now()
					fmt.Fprint(conn, requests)
					if _, err := io.ReadFull(conn, answers); err != nil {
						t.Error(err)
						return
					}
					took[i] = append(took[i], time.Since(asked).Round(time.Microsecond))
				}
			})
		}
		tasks.Wait()
		if all := slices.Sorted(slices.Values(slices.Concat(took...))); len(all) > 0 {
			prefix := fmt.Sprintf("%s, %d × %d: ", what, load.clients, load.pipeline)
			sample.Print(prefix+"rate", "writes/s", float64(len(all)*load.pipeline)/time.Since(begun).Seconds())
			sample.Times(prefix+"latency", all[len(all)/2])
			sample.Times(prefix+"99th percentile", all[len(all)*99/100])
		}
	}
}
