package moves

import (
	"bufio"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/witness"
	"drover/worker/move/rules"
)

var (
	coldRunning = before(src, rules.Copy, rules.WriteFreeze, rules.Stop)
	coldStopped = before(src, rules.TellFrozen, rules.SendRest)
	coldStaged  = before(dst, rules.TellStaged, rules.Settle, rules.WriteHeld)
	coldHeld    = before(dst, rules.TellHeld, rules.WriteVerdict, rules.Start)
	coldTrial   = before(dst, rules.Probe, rules.Accept, rules.WriteServes)
	coldServes  = before(dst, rules.Serve, rules.WriteRuled, rules.TellReleased, rules.WriteConfirm, rules.DropImages)
	coldLeaves  = before(src, rules.WriteVerdict, rules.WriteConfirm, rules.Leave, rules.WriteConfirmed)
	coldUndoSrc = undoing(src, rules.WriteVerdict, rules.Unfence, rules.Return, rules.TellUndone)
	coldUndoDst = undoing(dst, rules.Discard, rules.TellUndone)
	midStop     = []boundary{{role: src, op: rules.Stop, within: 100 * time.Millisecond}}
	midStart    = []boundary{{role: dst, op: rules.Start, within: 100 * time.Millisecond}}
)

// coldMatrix is matrix for cold moves. Outcomes follow docs/moves.md#failures.
var coldMatrix = []row{
	{theLeader, "", killed, join(coldRunning[1:], coldStopped[:1], coldHeld, coldTrial[:1], coldServes[2:4], coldLeaves[:2]), there},
	{theLeader, "", killed, coldUndoSrc[:1], here},

	{theWorker, src, killed, join(coldRunning, coldStopped[:1], coldUndoSrc), here},
	{theWorker, src, killed, join(midStop, coldStopped[1:]), either},
	{theWorker, src, killed, join(coldHeld[1:], coldTrial[:1], coldLeaves), there},
	{theWorker, dst, killed, join(coldRunning[2:], coldStaged, coldUndoDst), here},
	{theWorker, dst, killed, join(coldHeld[:1], midStart), either},
	{theWorker, dst, killed, join(coldHeld[1:], coldTrial, coldServes), there},

	{theKeeper, src, killed, join(coldRunning[2:], coldStopped[:1], coldLeaves[2:3]), there},
	{theKeeper, src, killed, coldUndoSrc[2:3], here},
	{theKeeper, dst, killed, join(coldHeld[2:], coldTrial[2:], coldServes[:1]), there},
	{theKeeper, dst, killed, coldTrial[:2], here},

	{theHost, src, killed, join(coldRunning[2:], coldStopped, coldUndoSrc[2:3]), here},
	{theHost, src, killed, join(coldTrial[:1], coldServes[2:3], coldLeaves[2:3]), there},
	{theHost, dst, killed, join(coldStaged[1:2], coldHeld[1:], coldTrial), here},
	{theHost, dst, killed, coldServes, there},

	{theDisk, src, full, join(coldRunning[1:], coldStopped[1:], coldLeaves[:3]), either},
	{theDisk, src, full, coldUndoSrc[:3], here},
	{theDisk, dst, full, join(coldStaged[1:], coldHeld[1:], coldTrial[2:], coldServes[1:2]), either},
	{theDisk, dst, full, coldUndoDst[:1], here},

	{theVolumes, src, full, coldStopped[1:], there},
	{theVolumes, src, full, coldUndoSrc[2:3], here},
	{theVolumes, dst, full, join(coldRunning[:1], coldStopped[1:], coldHeld[2:]), either},
	{theVolumes, dst, full, coldUndoDst[:1], here},
}

// coldDeaths are those of its points that every run of the tests goes through.
var coldDeaths = []row{
	{theWorker, src, killed, coldStopped[:1], here},
	{theHost, dst, killed, coldTrial[2:], here},
	{theHost, dst, killed, coldServes[2:3], there},
	{theDisk, src, full, coldUndoSrc[1:2], here},
}

const tillAddress = "10.77.0.71"

// till is a client that counts in a redis which syncs each write. It connects again whenever it has to.
type till struct {
	*ground
	counted atomic.Int64 // the highest number that it was told
}

// count fails the test if it is ever told a number twice, until stop is called.
func (c *till) count(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var counting sync.WaitGroup
	counting.Go(func() {
		for wait.Sleep(ctx, 20*time.Millisecond) {
			n, err := c.add(ctx)
			if err != nil {
				continue
			}
			if was := c.counted.Swap(n); n <= was {
				t.Errorf("a write is lost: it has counted %d after %d", n, was)
			}
		}
	})
	return func() { cancel(); counting.Wait() }
}

func (c *till) add(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	conn, err := c.Client.Dial(ctx, "tcp", tillAddress+":6379")
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	fmt.Fprint(conn, "INCR orders\r\n")
	line, _ := bufio.NewReader(conn).ReadString('\n') // what is not a number is an error below
	return strconv.ParseInt(strings.Trim(line, ":\r\n"), 10, 64)
}

// goesOn returns once the count has risen.
func (c *till) goesOn(t *testing.T) {
	t.Helper()
	was := c.counted.Load()
	hosttest.Eventually(t, "the till counts", func() bool { return c.counted.Load() > was })
}

// servers returns the hosts on which its server is.
func (c *till) servers() (hosts []string) {
	for _, m := range c.Workers {
		if m.Up() && len(m.Processes(regexp.MustCompile(`^redis-server`))) > 0 {
			hosts = append(hosts, m.Name)
		}
	}
	return hosts
}

func TestKillPointsOfAColdMove(t *testing.T) {
	all := choosePoints(t, points(coldMatrix), 4)
	if *chaosRounds == 0 && *chaosOnly == "" {
		all = append(points(coldDeaths), all...)
	}
	g := newGround(t, cluster.Options{Drover: haltingDrover(t)})
	a, c, draws := &arena{ground: g, seen: &witness.Trace{}}, &till{ground: g}, draw(t)
	a.mountDisks(t)
	g.Do(t, "run", struckTree, "--host", "alpha", "--address", tillAddress+"/24", "--restart", "on-failure", "--volume", volumesDir+"/till:/data", "--",
		"redis-server", "--protected-mode", "no", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always")
	defer c.count(t)()
	c.goesOn(t)
	hosttest.Run(t, g.Workers[0].Host, "sync", "-f", volumesDir)

	t.Run("no client reaches it before the journal has that", func(t *testing.T) {
		tr := a.coldTrial(t, point{})
		at, over := a.halt(t, tr.target, dst, rules.WriteServes), tr.move(struckTree)
		if !at.reached(over) {
			t.Fatalf("the move has ended: %v", tr.refused)
		}
		if n, err := c.add(t.Context()); err == nil || !slices.Equal(c.servers(), []string{tr.target.Name}) {
			t.Errorf("it has counted %d, and servers are on %v", n, c.servers())
		}
		at.letGo()
		<-over
		c.judge(tr)
	})
	for _, p := range all {
		if !t.Run(p.String(), func(t *testing.T) {
			tr := a.coldTrial(t, p)
			over := tr.move(struckTree)
			tr.reachAndStrike(over, draws)
			<-over
			c.judge(tr)
		}) {
			return
		}
	}
}

// coldTrial prepares a cold move from the workload's owner to the other host.
func (a *arena) coldTrial(t *testing.T, p point) *trial {
	t.Helper()
	a.forgetPast()
	tr := &trial{arena: a, t: t, point: p, source: a.home(t), args: []string{"--mode", "cold", "--freeze-deadline", "60s"}}
	tr.target = a.other(t, tr.source.Name)
	logs := map[*cluster.Member]int{}
	for _, m := range a.Members() {
		logs[m] = len(m.Daemon.Log())
	}
	t.Cleanup(func() {
		if t.Failed() {
			tr.tell(logs)
		}
	})
	return tr
}

// fillVolumes leaves no block free on the disk that has a host's volumes.
func (c *trial) fillVolumes(m *cluster.Member) (repair func(), err error) {
	const filler = volumesDir + "/filler"
	const fill = `sync -f $0; fallocate -l 1G $1; cat /dev/zero >> $1; [ $(df --output=avail $0 | tail -n 1) = 0 ]`
	_, err = m.Run(c.t.Context(), "sh", "-c", fill, volumesDir, filler)
	return func() {
		_, err := m.Run(c.t.Context(), "rm", filler)
		c.complain(err)
	}, err
}

// judge waits for the end of a cold move. One server must then go on counting, on the owner, and nothing must be left on the
// other host.
func (c *till) judge(tr *trial) {
	t := tr.t
	m := c.AwaitEnd(t, tr.id)
	c.mend(t)
	c.proved(t, m.ID)
	home := tr.home(t)
	t.Logf("it ended %s on %s: %s", m.Phase, home.Name, m.Reason)
	if want := tr.point.ends; want == here && home != tr.source || want == there && home != tr.target {
		t.Errorf("it ended on %s, because of %q; want: %s", home.Name, m.Reason, want)
	}
	c.goesOn(t)
	c.AwaitWorkload(t, struckTree, "the record says that it runs", func(w api.Workload) bool {
		return w.Status.State == workload.Running && w.Status.Epoch == w.Epoch
	})
	if on := c.servers(); !slices.Equal(on, []string{home.Name}) {
		t.Errorf("servers are on %v, the owner is %s", on, home.Name)
	}
	other := c.other(t, home.Name)
	hosttest.Eventually(t, "nothing of it is left on "+other.Name, func() bool {
		return hosttest.Run(t, other.Host, "find", "/run/drover/netns", "/run/drover/keepers", "-mindepth", "1") == ""
	})
}

func TestTheFixedColdDeathsAreOfTheMatrix(t *testing.T) {
	for _, p := range points(coldDeaths) {
		if !slices.Contains(points(coldMatrix), p) {
			t.Errorf("%s, which ends on the %s, is not", p, p.ends)
		}
	}
}
