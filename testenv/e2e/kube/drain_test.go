package kube

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drover/internal/wait"
	"drover/testenv/bench/sample"
	"drover/testenv/host/hosttest"
)

var drains = flag.Int("drains", 1, "how often the node with 20 pods, or with the database, is drained; 6 is there and back three times")

// writer writes the next number to a server again and again, and connects anew after each failure. A number that was not
// acknowledged is written again.
type writer struct {
	address string
	open    func(net.Conn) (write func(n int64) error, err error)
	acked   atomic.Int64
	longest time.Duration // between two acknowledgements
}

func (w *writer) run(ctx context.Context, s *stage) {
	for last := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, 100*time.Millisecond) {
		dialling, cancel := context.WithTimeout(ctx, time.Second)
		conn, err := s.Alpha.Dial(dialling, "tcp", w.address)
		if cancel(); err != nil {
			continue
		}
		_ = conn.SetDeadline(time.Now().Add(hosttest.Patience))
		for write, err := w.open(conn); err == nil && wait.Sleep(ctx, 50*time.Millisecond); {
			_ = conn.SetDeadline(time.Now().Add(hosttest.Patience))
			if err = write(w.acked.Load() + 1); err == nil {
				w.acked.Add(1)
				w.longest, last = max(w.longest, time.Since(last)), time.Now()
			}
		}
		conn.Close()
	}
}

func openRedis(conn net.Conn) (func(int64) error, error) {
	r := redis{conn, bufio.NewReader(conn)}
	return func(n int64) error { _, err := r.ask(fmt.Sprint("SADD numbers ", n)); return err }, nil
}

// openPostgres speaks PostgreSQL's simple protocol.
func openPostgres(conn net.Conn) (func(int64) error, error) {
	in := bufio.NewReader(conn)
	ask := func(kind, body string) (failed error) {
		if _, err := conn.Write(append(binary.BigEndian.AppendUint32([]byte(kind), uint32(4+len(body))), body...)); err != nil {
			return err
		}
		for head := make([]byte, 5); head[0] != 'Z'; {
			if _, err := io.ReadFull(in, head); err != nil {
				return err
			}
			if _, err := in.Discard(int(binary.BigEndian.Uint32(head[1:])) - 4); err != nil || head[0] == 'E' {
				failed = errors.New("the server has failed")
			}
		}
		return failed
	}
	return func(n int64) error {
		return ask("Q", fmt.Sprintf("insert into numbers values (%d) on conflict do nothing\x00", n))
	}, ask("", "\x00\x03\x00\x00user\x00postgres\x00\x00")
}

func TestADrainOfTwentyPodsLosesNoWrite(t *testing.T) {
	t.Parallel()
	s := newStage(t, "")
	objects := settings + owned("StatefulSet", "pg", 1, live, postgresPod) + service("pg", "10.96.0.100", 5432)
	writers := map[string]*writer{"pg": {address: "10.96.0.100:5432", open: openPostgres}}
	for i := 1; i < 20; i++ {
		app, ip := fmt.Sprint("redis", i), fmt.Sprint("10.96.0.", 100+i)
		writers[app], objects = &writer{address: ip + ":6379", open: openRedis}, objects+service(app, ip, 6379)
		switch labels := []string{live, kept}[i%2]; i {
		case 1:
			objects += bare(app, labels, redisPod)
		case 2:
			objects += owned("StatefulSet", app, 1, labels, redisPod)
		default:
			objects += owned("Deployment", app, 1, labels, redisPod)
		}
	}
	s.start(t, objects, len(writers))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var running sync.WaitGroup
	for _, w := range writers {
		running.Go(func() { w.run(ctx, s) })
	}
	goOn := func() {
		for app, w := range writers {
			was := w.acked.Load()
			hosttest.Eventually(t, app+" takes writes", func() bool { return w.acked.Load() > was })
		}
	}
	for i := range *drains {
		goOn()
		from, to, began := s.Workers[i%2].Name, s.Workers[1-i%2].Name, time.Now()
		s.sh(t, "kubectl uncordon "+to+"; kubectl drain "+from+drainFlags)
		t.Logf("the drain of %s took %s", from, time.Since(began).Round(time.Second))
		s.settled(t, len(writers))
		for _, p := range s.pods(t, "app") {
			runsOn(t, p, to)
		}
	}
	goOn()
	stop()
	running.Wait()
	var waits []time.Duration
	total := int64(0)
	for _, p := range s.pods(t, "app") {
		w := writers[p.Labels["app"]]
		acked := w.acked.Load()
		count := fmt.Sprintf(`-- redis-cli eval 'local n = 0; for i = 1, %d do n = n + redis.call("sismember", "numbers", i) end; return n' 0`, acked)
		if p.Labels["app"] == "pg" {
			count = fmt.Sprintf("-c db -- psql -h /run -Atc 'select count(*) from numbers where n <= %d'", acked)
		}
		if got := s.sh(t, "kubectl exec "+p.Name+" "+count); got != fmt.Sprint(acked) {
			t.Errorf("%s has %s of %d acknowledged writes", p.Name, got, acked)
		}
		waits, total = append(waits, w.longest.Round(time.Millisecond)), total+acked
	}
	slices.Sort(waits)
	t.Logf("%d writes were acknowledged; each client's longest wait: %v", total, waits)
	t.Log(s.sh(t, "kubectl get events --field-selector source=drover,type=Warning; drover list moves | awk '{print $5}' | sort | uniq -c"))
	s.hasNothingLeft(t)
}

// BenchmarkPod moves a redis of 1 GiB as a plain workload and as a pod, in turn.
func BenchmarkPod(b *testing.B) {
	const moves, plain, fill = 9, "10.77.0.60", " debug populate 1000000 key 1000"
	s := newStage(b, "")
	s.start(b, owned("Deployment", "cache", 1, live, redisPod), 1)
	s.sh(b, "drover run db --host alpha --address "+plain+"/24 -- redis-server --protected-mode no --save '' --enable-debug-command yes")
	s.soon(b, "redis-cli -h "+plain+" ping")
	s.sh(b, "redis-cli -h "+plain+fill+"; kubectl exec deployment/cache -- redis-cli"+fill)
	var plainPauses, podPauses []time.Duration
	for i := range moves {
		m, err := s.Migrate(b.Context(), nil, "db", s.Workers[1-i%2].Name)
		var pod struct {
			Pauses []time.Duration `json:"pauses_ns"`
		}
		if err := errors.Join(err, json.Unmarshal([]byte(s.sh(b, "kubectl drover migrate --json "+s.pod(b, "cache").Name)), &pod)); err != nil {
			b.Fatal(err)
		}
		plainPauses, podPauses = append(plainPauses, m.Blackout), append(podPauses, pod.Pauses[0])
	}
	s.sh(b, "kubectl exec deployment/cache -- redis-cli dbsize | grep -x 1000000")
	sample.Times("plain", plainPauses...)
	sample.Times("pod", podPauses...)
}
