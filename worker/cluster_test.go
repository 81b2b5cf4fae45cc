package worker_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/coordinator/api"
	"drover/engine"
	"drover/engine/criu"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/fakehost"
	"drover/testenv/inprocess"
	"drover/testenv/testwait"
	"drover/transfer/link"
	"drover/worker"
	workerapi "drover/worker/api"
)

const name = "redis-7"

// twoHosts returns a cluster in which the service runs on alpha.
func twoHosts(t *testing.T, coordinators int) (c *inprocess.Cluster, alpha, beta *inprocess.Worker) {
	c = inprocess.New(t, coordinators)
	alpha = c.AddWorker("alpha")
	beta = c.AddWorker("beta")
	c.Run(name, "alpha")
	return c, alpha, beta
}

func TestAServiceMovesThereAndBackWithItsMemory(t *testing.T) {
	c, alpha, beta := twoHosts(t, 1)
	want := alpha.Copy(name).Memory()
	for _, to := range []*inprocess.Worker{beta, alpha} {
		if m := c.Finish(c.Migrate(name, to.Config.Name)); m.Phase != migration.Done {
			t.Fatalf("the move is %s: %+v", m.Phase, m)
		}
		c.AwaitOnlyOn(name, to.Config.Name)
		if !reflect.DeepEqual(to.Copy(name).Memory(), want) {
			t.Errorf("%s has other memory", to.Config.Name)
		}
	}
}

func TestASourceThatNoLeaderReachesAsksForTheVerdict(t *testing.T) {
	for verdict, step := range map[migration.Verdict]string{migration.Abort: "beta:restore", migration.Commit: "beta:hold-commit"} {
		t.Run(string(verdict), func(t *testing.T) {
			t.Parallel()
			c, _, _ := twoHosts(t, 1)
			if verdict == migration.Abort {
				c.World.Fail(step, errors.New("broken"))
			}
			c.World.Before(step, sync.OnceFunc(func() { c.HideFromCoordinators("alpha") }))
			c.Migrate(name, "beta")
			acts := map[migration.Verdict]string{migration.Abort: "alpha:hold-abort", migration.Commit: "alpha:committed"}[verdict]
			testwait.Until(t, "the source acts on the verdict", func() bool { return slices.Contains(c.World.Steps(), acts) })
		})
	}
}

func TestWorkersThatAreRestartedWithoutALeaderGoOnHolding(t *testing.T) {
	c, alpha, beta := twoHosts(t, 1)
	leader := c.Leader()
	c.World.Before("beta:restore", leader.Stop)
	id := c.Migrate(name, "beta")
	for w, step := range map[*inprocess.Worker]workerapi.Step{alpha: workerapi.StepStaged, beta: workerapi.StepHeld} {
		calls := w.API()
		testwait.Until(t, "it is "+string(step), func() bool {
			st, err := calls.Session(t.Context(), id)
			return err == nil && st.Step == step
		})
	}
	for _, w := range []*inprocess.Worker{alpha, beta} {
		w.Stop()
		w.Start()
	}
	if held, run := c.World.Held(name), c.World.Running(name); !slices.Equal(held, []string{"alpha", "beta"}) || len(run) > 0 {
		t.Errorf("held on %v, runs on %v", held, run)
	}
	leader.Start()
	c.Finish(id)
	w, err := c.API().Workload(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	c.AwaitOnlyOn(name, w.Owner)
}

func TestWhateverStepTheLeaderDiesAtTheNextOneFinishes(t *testing.T) {
	for _, step := range []string{"alpha:round", "alpha:dump", "beta:restore", "beta:sync"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			c, _, _ := twoHosts(t, 3)
			leader, admitted := c.Leader(), make(chan struct{})
			c.World.Before(step, sync.OnceFunc(func() {
				<-admitted
				leader.Stop()
			}))
			id := c.Migrate(name, "beta")
			close(admitted)
			if m := c.Finish(id); m.Phase != migration.Done {
				t.Fatalf("the move is %s: %+v", m.Phase, m)
			}
			c.AwaitOnlyOn(name, "beta")
		})
	}
}

func TestATargetThatDiesInProbationGivesTheServiceBack(t *testing.T) {
	c, _, beta := twoHosts(t, 1)
	c.World.Before("beta:sync", func() { beta.Copy(name).Kill(unix.SIGSEGV) })
	if m := c.Finish(c.Migrate(name, "beta")); m.Phase != migration.RolledBack {
		t.Fatalf("the move is %s: %+v", m.Phase, m)
	}
	c.AwaitOnlyOn(name, "alpha")
}

func TestHeartbeatsReachACoordinatorThatAnswers(t *testing.T) {
	c := inprocess.New(t, 1)
	alpha := c.JoinWorker("alpha")
	alpha.Config.Coordinators = []string{"gone:7201", "c1:7201"}
	alpha.Start()
	f := alpha.Await("is heard", func(h api.Host) bool { return h.Facts.Boot != "" }).Facts
	if f.MemoryFree <= 0 || f.MemoryFree > f.MemoryTotal || f.CPUs < 1 || f.DiskFree <= 0 || f.Started.IsZero() || f.Address != "alpha:7202" {
		t.Errorf("facts: %+v", f)
	}
}

func TestAWorkerThatKnowsOnlyOldAddressesFollowsTheLeadersDirections(t *testing.T) {
	c := inprocess.New(t, 1)
	alpha := c.JoinWorker("alpha")
	alpha.Config.Coordinators = []string{"gone:7201"}
	alpha.Start()
	alpha.Await("is heard", func(h api.Host) bool { return h.State == "up" })
}

// hangingEngine never answers.
type hangingEngine struct{ engine.Engine }

func (hangingEngine) Probe(ctx context.Context) (engine.Features, error) {
	<-ctx.Done()
	return engine.Features{}, ctx.Err()
}

// Such a worker is up, and says what it lacks: a host that is not heard of is called lost with its trees.
func TestAWorkerWithoutAWorkingCRIUIsHeard(t *testing.T) {
	for want, broken := range map[string]engine.Engine{
		"CRIU at /bin/true could not be asked for its version": criu.New(criu.Config{Path: "/bin/true"}),
		"not known yet": hangingEngine{},
	} {
		alpha := inprocess.New(t, 1).JoinWorker("alpha")
		alpha.Config.Parts.Engine = broken
		alpha.Start()
		f := alpha.Await("says "+want, func(h api.Host) bool { return strings.Contains(h.Facts.Engine.Unfit, want) }).Facts
		if f.Engine.Fit() == nil || f.MemoryTotal == 0 {
			t.Errorf("it says %+v", f)
		}
	}
}

func TestOnlyCoordinatorsCallAndOnlyTransfersBringPages(t *testing.T) {
	c := inprocess.New(t, 1)
	c.AddWorker("beta")
	alpha := c.Identity(pki.Worker("alpha"))
	asWorker := link.NewPool(alpha, link.WithDial(c.Network.From("alpha")))
	defer asWorker.Close()
	asCoordinator := link.NewPool(c.Identity(pki.Coordinator("c1")), link.WithDial(c.Network.From("c1")))
	defer asCoordinator.Close()
	if _, err := workerapi.NewClient(asWorker.HTTP("beta:7202", "worker:beta")).Host(t.Context()); err == nil {
		t.Error("a worker called another worker's API")
	}
	unknown := pki.Transfer{Migration: "m-9", Epoch: 1, Source: "alpha", Target: "beta", Direction: pki.Pages}
	cert, err := c.Authority.SignTransfer(alpha.Signer.PublicKey(), unknown, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, channel := range []string{link.ChannelPages, link.ChannelFiles} {
		for who, pool := range map[string]*link.Pool{"coordinator": asCoordinator, "worker": asWorker} {
			if conn, err := pool.Open(t.Context(), "beta:7202", "worker:beta", channel); err == nil {
				conn.Close()
				t.Errorf("a %s opened %s by its own certificate", who, channel)
			}
		}
		conn, err := asWorker.OpenApart(t.Context(), link.AsSource(alpha, cert), "beta:7202", "worker:beta", channel)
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
	alpha := inprocess.New(t, 1).AddWorker("alpha")
	for what, change := range map[string]func(*worker.Config){
		"cannot name a host":    func(c *worker.Config) { c.Name = "Alpha" },
		"no address to listen":  func(c *worker.Config) { c.Listen = "" },
		"no state directory":    func(c *worker.Config) { c.StateDir = "" },
		"has no identity":       func(c *worker.Config) { c.Identity = nil },
		"the identity of":       func(c *worker.Config) { c.Name = "gamma" },
		"knows no coordinator":  func(c *worker.Config) { c.Coordinators = nil },
		"is in use":             func(*worker.Config) {}, // the same state directory
		"a memory limit of -1 ": func(c *worker.Config) { c.MemoryLimit = -1 },
		"-1 bytes of memory":    func(c *worker.Config) { c.StoreMemory = -1 },
		"is itself in memory":   func(c *worker.Config) { c.StoreSpill = "/dev/shm" },
		"not a directory":       func(c *worker.Config) { c.StoreSpill = "/dev/null/stores" },
	} {
		cfg := alpha.Config
		cfg.Parts.Services = alpha.Parts()
		change(&cfg)
		if _, err := worker.New(cfg); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("want %q, got %v", what, err)
		}
	}
}

func TestATreeThatLivesElsewhereByNowIsFenced(t *testing.T) {
	c, _, _ := twoHosts(t, 1)
	gamma := c.AddWorker("gamma")
	c.Finish(c.Migrate(name, "beta"))
	if _, err := c.API().Stop(t.Context(), name, 0, 0); err != nil { // or the world would see two copies
		t.Fatal(err)
	}
	if _, err := gamma.API().Start(t.Context(), fakehost.Spec(name), 1); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the old copy is fenced", func() bool {
		return gamma.Copy(name).State() == fakehost.Frozen && gamma.Copy(name).Fenced()
	})
}
