package worker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

func TestATreeMovesBetweenTwoWorkersOverSSH(t *testing.T) {
	c := newCluster(t)
	c.coordinate()
	c.hold()
	if _, err := c.api("beta").Decide(t.Context(), id, migration.Commit, at+1); err != nil {
		t.Fatal(err)
	}
	if _, err := c.api("alpha").Decide(t.Context(), id, migration.Commit, at+1); err != nil {
		t.Fatal(err)
	}
	for _, h := range []string{"alpha", "beta"} {
		if _, err := c.api(h).Confirm(t.Context(), id, at+1); err != nil {
			t.Fatal(err)
		}
	}
	if live := c.world.Living(name); !slices.Equal(live, []string{"beta"}) {
		t.Errorf("it lives on %v", live)
	}
}

func TestWithoutALeaderTheRecordIsAskedAndObeyed(t *testing.T) {
	for _, v := range []struct {
		phase migration.Phase
		lives string
	}{{migration.Aborted, "alpha"}, {migration.Done, "beta"}} {
		t.Run(string(v.phase), func(t *testing.T) {
			c := newCluster(t)
			c.hold()
			stop := c.coordinate() // it has no leader's word to say, but answers
			c.until("workers to ask", func() bool { c.record.mu.Lock(); defer c.record.mu.Unlock(); return c.record.asked > 0 })
			if held := c.world.Held(name); !slices.Equal(held, []string{"alpha", "beta"}) {
				t.Errorf("without a verdict only %v is held", held)
			}
			stop()
			c.record.decide(v.phase)
			c.coordinate()
			c.until("the verdict to be acted on", func() bool {
				return slices.Equal(c.world.Living(name), []string{v.lives}) && slices.Equal(c.world.Running(name), []string{v.lives})
			})
		})
	}
}

func TestAWorkerThatIsRestartedGoesOnHolding(t *testing.T) {
	c := newCluster(t)
	c.hold()
	for _, h := range []string{"alpha", "beta"} {
		c.hosts[h].stop()
		c.work(h)
	}
	if held, run := c.world.Held(name), c.world.Running(name); !slices.Equal(held, []string{"alpha", "beta"}) || len(run) > 0 {
		t.Errorf("held on %v, runs on %v", held, run)
	}
	c.record.decide(migration.Aborted)
	c.coordinate()
	c.until("the source to run again", func() bool { return slices.Equal(c.world.Running(name), []string{"alpha"}) })
}

func TestHeartbeatsReachACoordinatorThatAnswers(t *testing.T) {
	c := newCluster(t)
	c.hold()
	c.coordinate() // c1; c0 has never been there
	c.until("a heartbeat of each", func() bool { c.record.mu.Lock(); defer c.record.mu.Unlock(); return len(c.record.beats) == 2 })
	c.record.mu.Lock()
	defer c.record.mu.Unlock()
	hb := c.record.beats["alpha"]
	if len(hb.Sessions) != 1 || hb.Sessions[0].Migration != id || len(hb.Workloads) != 1 {
		t.Errorf("it says %d sessions, %d workloads", len(hb.Sessions), len(hb.Workloads))
	}
	f := hb.Facts
	if f.MemoryTotal <= 0 || f.MemoryFree <= 0 || f.MemoryFree > f.MemoryTotal || f.CPUs < 1 || f.Boot == "" || f.DiskFree <= 0 || f.Started.IsZero() || f.Address != "alpha:7202" {
		t.Errorf("facts: %+v", f)
	}
}

// A worker whose CRIU cannot be run is up, and says what it lacks: a host that is not heard of is called lost with its trees.
func TestAWorkerWithoutAWorkingCRIUIsHeard(t *testing.T) {
	c := newCluster(t)
	c.coordinate()
	c.engine = criu.New(criu.Config{Path: "/bin/true"})
	c.work("alpha").trees.Run(name, at)
	const want = "CRIU at /bin/true could not be asked for its version"
	var f engine.Features
	c.until("a heartbeat that says so", func() bool {
		c.record.mu.Lock()
		defer c.record.mu.Unlock()
		f = c.record.beats["alpha"].Facts.Engine
		return strings.Contains(f.Unfit, want)
	})
	if f.Fit() == nil || !strings.Contains(strings.Join(f.Missing, ";"), want) {
		t.Errorf("it says of its engine: %+v", f)
	}
}

func TestOnlyCoordinatorsCallAndOnlyTransfersBringPages(t *testing.T) {
	c := newCluster(t)
	c.work("beta")
	worker := link.NewPool(c.identity(pki.Worker("alpha")), link.WithDial(c.network.From("alpha")))
	defer worker.Close()
	if _, err := workerapi.NewClient(worker.HTTP("beta:7202", "worker:beta")).Host(t.Context()); err == nil {
		t.Error("a worker called another worker's API")
	}
	for _, channel := range []string{link.ChannelPages, link.ChannelFiles} {
		if conn, err := c.pool.Open(t.Context(), "beta:7202", "worker:beta", channel); err == nil {
			conn.Close()
			t.Errorf("a coordinator opened %s", channel)
		}
		if conn, err := worker.Open(t.Context(), "beta:7202", "worker:beta", channel); err == nil {
			conn.Close()
			t.Errorf("a worker opened %s by its own certificate", channel)
		}
	}
	alpha := c.identity(pki.Worker("alpha"))
	unknown := pki.Transfer{Migration: "m-9", Epoch: 1, Source: "alpha", Target: "beta", Direction: pki.Pages}
	cert, err := c.authority.SignTransfer(alpha.Signer.PublicKey(), unknown, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, channel := range []string{link.ChannelPages, link.ChannelFiles} {
		conn, err := worker.OpenApart(t.Context(), link.AsSource(alpha, cert), "beta:7202", "worker:beta", channel)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetReadDeadline(time.Now().Add(2 * time.Minute))
		if _, err := conn.Read(make([]byte, 1)); err == nil || errs.KindOf(err) == errs.Timeout {
			t.Errorf("%s of an unknown migration stays open: %v", channel, err)
		}
	}
}

func TestAWorkerThatCannotRunSaysWhy(t *testing.T) {
	c := newCluster(t)
	h := c.work("alpha")
	for what, change := range map[string]func(*AgentConfig){
		"cannot name a host":    func(c *AgentConfig) { c.Name = "Alpha" },
		"no address to listen":  func(c *AgentConfig) { c.Listen = "" },
		"no state directory":    func(c *AgentConfig) { c.StateDir = "" },
		"has no identity":       func(c *AgentConfig) { c.Identity = nil },
		"the identity of":       func(c *AgentConfig) { c.Name = "gamma" },
		"knows no coordinator":  func(c *AgentConfig) { c.Coordinators = nil },
		"is in use":             func(*AgentConfig) {}, // the same state directory
		"a memory limit of -1 ": func(c *AgentConfig) { c.MemoryLimit = -1 },
		"-1 bytes of memory":    func(c *AgentConfig) { c.StoreMemory = -1 },
		"is itself in memory":   func(c *AgentConfig) { c.StoreSpill = "/dev/shm" },
		"not a directory":       func(c *AgentConfig) { c.StoreSpill = "/dev/null/stores" },
	} {
		cfg := c.config(h)
		change(&cfg)
		a, err := newAgent(cfg)
		if err == nil {
			a.release()
		}
		if err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("want %q, got %v", what, err)
		}
	}
}

func TestATreeThatLivesElsewhereByNowIsFenced(t *testing.T) {
	c := newCluster(t)
	c.record.outdated = map[string]migration.Epoch{name: 7}
	c.coordinate()
	c.work("alpha")
	if got := <-c.superseded; got != name+" at 7" {
		t.Errorf("fenced was %s", got)
	}
}
