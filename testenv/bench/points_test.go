package bench

import (
	"context"
	"errors"
	"flag"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/bench/report"
	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

var pointsSize = flag.Int("points", 1024, "restore points: MiB of the redis")

const (
	pointWrites = 5000 // a second
	pointsFor   = 20 * time.Second
	byHandLoops = 3
)

// pointsByHand takes a snapshot of process PID as people do by hand, and sends it to the host TARGET.
const pointsByHand = `set -eo pipefail
rm -rf /run/images/loop
mkdir /run/images/loop
criu dump -t "$PID" -D /run/images/loop -o log --leave-running --tcp-established --manage-cgroups=ignore --network-lock nftables
tar -C / -cf - run/images/loop | zstd -1 -q -c | ssh -S /run/ssh-master "root@$TARGET" "zstd -d -q -c | tar -C / -xf -"`

// BenchmarkPoints takes restore points of a redis each second while it is written to, and compares what its clients notice with a migration and with
// snapshots by hand. Then it kills the redis' host, and takes the time from the word that it is dead to the first answer elsewhere.
func BenchmarkPoints(b *testing.B) {
	machine(b)
	c := newHosts(b)
	g := &ground{Cluster: c}
	g.joinBySSH(b)
	for b.Loop() {
		redis := report.Case{Program: "redis", Size: int64(*pointsSize) * mib, Load: pointWrites}
		byHand := g.gapsByHand(b, redis)
		startDrover(b, g, "redis", redis)
		l := loadRedis(b, g, redis, droverAddress)
		alone, _ := g.watch(b, l, nil)
		m, err := c.Migrate(b.Context(), nil, "redis", c.Workers[1].Name)
		if err != nil {
			b.Fatal(err)
		}
		c.Do(b, "protect", "redis", "--every", "1s")
		g.settle(b, c.Workers[0])
		var points pointsSeen
		protected, gaps := g.watch(b, l, func() { points.add(g.Workload(b, "redis")) })
		back := g.dies(b, "redis", l.end, g.pingRedis)
		sample.Print("without points", "writes/s", alone)
		sample.Print("with points", "writes/s", protected)
		sample.Print("lost", "%", 100*(1-protected/alone))
		sample.Times("interval", points.apart...)
		sample.Times("pause", points.pauses...)
		sample.Times("move", m.Blackout)
		sample.Times("wait", gaps...)
		sample.Times("wait, by hand", byHand...)
		sample.Times("recovery", back)
	}
}

// pointsSeen are the restore points of a workload that its host's heartbeats have told of.
type pointsSeen struct {
	last          time.Time
	pauses, apart []time.Duration
}

func (s *pointsSeen) add(w api.Workload) {
	p := w.Status.Points
	if p == nil || !p.Newest.After(s.last) {
		return
	}
	if !s.last.IsZero() {
		s.apart = append(s.apart, p.Newest.Sub(s.last))
	}
	s.pauses, s.last = append(s.pauses, p.Pause), p.Newest
}

// settle waits until a host has made its second copy of a first point, and as long again for the changes of that time.
func (g *ground) settle(b *testing.B, keeps *cluster.Member) {
	b.Helper()
	begun := time.Now()
	for copying := true; copying; copying = len(keeps.Processes(regexp.MustCompile("^cp --archive"))) > 0 {
		<-time.After(time.Second)
	}
	<-time.After(time.Since(begun))
}

// watch lets the load go on for a while. It returns its operations a second, and the longest gap of each second; also is called each second.
func (g *ground) watch(b *testing.B, l *redisLoad, also func()) (rate float64, gaps []time.Duration) {
	b.Helper()
	begun, had := time.Now(), l.ops()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for l.mark(); time.Since(begun) < pointsFor; {
		if also != nil {
			also()
		}
		<-tick.C
		gap, err := l.gap(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		gaps = append(gaps, gap)
		l.mark()
	}
	return float64(l.ops()-had) / time.Since(begun).Seconds(), gaps
}

// gapsByHand returns how long the clients of such a redis wait for an answer while snapshots are taken by hand.
func (g *ground) gapsByHand(b *testing.B, redis report.Case) (gaps []time.Duration) {
	b.Helper()
	m := startByHand(b, g, "by-hand", redis)
	l := loadRedis(b, g, redis, m.address())
	target, _, _ := strings.Cut(m.off.Options.Address, "/")
	if err := m.connect(b.Context(), target); err != nil {
		b.Fatal(err)
	}
	for range byHandLoops {
		l.mark()
		hosttest.Run(b, m.on.Host, "env", "PID="+strconv.Itoa(m.pid), "TARGET="+target, "bash", "-c", pointsByHand)
		gap, err := l.gap(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		gaps = append(gaps, gap)
	}
	if err := errors.Join(l.stop(), m.end(b.Context())); err != nil {
		b.Fatal(err)
	}
	if _, err := m.leave(b.Context()); err != nil {
		b.Fatal(err)
	}
	return gaps
}

// pingRedis asks the redis over a new connection.
func (g *ground) pingRedis(ctx context.Context) error {
	try, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	conn, err := g.Client.Dial(try, "tcp", droverAddress+":6379")
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err = conn.Write([]byte("PING\r\n")); err == nil {
		_, err = conn.Read(make([]byte, len("+PONG\r\n")))
	}
	return err
}

// dies kills the host of a workload, calls killed, and has the workload recovered. It returns the time from the word that
// the host is dead to the first answer.
func (g *ground) dies(b *testing.B, name string, killed func(), ask func(context.Context) error) time.Duration {
	b.Helper()
	owner := g.Workload(b, name).Owner
	fixture.Check(b, g.Member(b, owner).Kill(b.Context()))
	killed()
	g.AwaitHost(b, owner, "the host has been silent for as long as an operator needs to look", func(h api.Host) bool {
		return time.Since(h.LastSeen) > 11*time.Second
	})
	begun, answered := time.Now(), make(chan time.Duration, 1)
	go func() {
		for ctx := b.Context(); ctx.Err() == nil; {
			if ask(ctx) == nil {
				answered <- time.Since(begun)
				return
			}
		}
	}()
	g.Do(b, "recover", name, "--off", owner, "--reason", "killed")
	return <-answered
}
