// Package inprocess runs a whole cluster in the test's process: real coordinators and real workers, with Raft and SSH between
// them, on a network in memory. Only the hosts' engines, drivers and addresses are fakes (package fakehost), so a move takes
// a fraction of a second. The tests need root, and run in real time.
//
// Start with New and Cluster.AddWorker.
package inprocess

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"drover/coordinator"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/testenv/fakehost"
	"drover/testenv/testwait"
	"drover/testenv/transfertest"
	"drover/transfer/link"
)

// Cluster is the daemons of one test. Its methods are for the test's goroutine, except where they say otherwise.
type Cluster struct {
	World     *fakehost.World
	Network   *transfertest.Network
	Authority *pki.Authority

	t            *testing.T
	log          *slog.Logger
	operator     *link.Pool
	coordinators []*Coordinator
	unreachable  sync.Map // the hosts that no coordinator can dial
}

// Coordinator is one coordinator's host.
type Coordinator struct {
	Config coordinator.Config // for its next Start

	cluster *Cluster
	stop    func()
}

// New starts a cluster with that many coordinators, named c1, c2 and so on. It ends with the test.
func New(t *testing.T, coordinators int) *Cluster {
	t.Helper()
	c := &Cluster{
		World: fakehost.NewWorld(t), Network: transfertest.NewNetwork(), Authority: must(pki.NewAuthority())(t),
		t: t, log: slog.New(slog.DiscardHandler),
	}
	if os.Getenv("DROVER_TEST_LOG") != "" {
		c.log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	key := must(pki.NewKey())(t)
	keyFile := filepath.Join(t.TempDir(), "operator")
	if err := os.WriteFile(keyFile, must(key.PEM())(t), 0o600); err != nil {
		t.Fatal(err)
	}
	c.operator = link.NewPoolFor(link.AsOperator(c.Authority.Trust(), keyFile), link.WithDial(c.Network.From("desk")))
	t.Cleanup(func() { c.operator.Close() })

	c.addCoordinator(coordinator.Config{
		Name: "c1", Identity: c.Identity(pki.Coordinator("c1")), Bootstrap: true, Cluster: "test",
		FirstOperator: &api.Operator{Name: "admin", Key: pki.Format(key.PublicKey()), Role: "admin"},
	})
	for n := 2; n <= coordinators; n++ {
		name := fmt.Sprint("c", n)
		c.addCoordinator(coordinator.Config{Name: name, Identity: c.join(name, pki.RoleCoordinator, name+":7201")})
	}
	testwait.Until(t, "all coordinators vote", func() bool {
		status, err := c.API().Cluster(t.Context())
		return err == nil && len(status.Coordinators) == coordinators &&
			!slices.ContainsFunc(status.Coordinators, func(one api.CoordinatorState) bool { return one.Joining })
	})
	return c
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// Identity returns a new identity that the cluster's key has certified, and that the record does not know.
func (c *Cluster) Identity(p pki.Principal) *pki.Identity {
	c.t.Helper()
	return must(c.Authority.NewIdentity(p, 24*time.Hour))(c.t)
}

// join lets a host join with a new token, and returns its identity.
func (c *Cluster) join(name, role, address string) *pki.Identity {
	c.t.Helper()
	key := must(pki.NewKey())(c.t)
	token := must(c.API().NewToken(c.t.Context(), role, time.Hour))(c.t).Token
	pool := link.NewPoolFor(link.AsJoiner(must(pki.ParseToken(token))(c.t)), link.WithDial(c.Network.From(name)))
	defer pool.Close()
	req := api.JoinRequest{Name: name, Role: role, Address: address, Key: pki.Format(key.PublicKey()), Reads: protocol.Current, Token: token}
	reply := must(api.NewClient(pool.HTTP(c.Leader().Config.Advertise, pki.RoleCoordinator)).Join(c.t.Context(), req))(c.t)
	return &pki.Identity{
		Name: name, Role: role, Signer: key, Trust: must(pki.ParseTrust(reply.Authority))(c.t),
		HostCert: must(pki.ParseCertificate(reply.HostCert))(c.t), UserCert: must(pki.ParseCertificate(reply.UserCert))(c.t),
	}
}

func (c *Cluster) addCoordinator(cfg coordinator.Config) {
	c.t.Helper()
	cfg.Advertise = cfg.Name + ":7201"
	cfg.DataDir = c.t.TempDir()
	cfg.Authority = c.Authority
	cfg.Log = c.log
	cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(address)
		if _, is := c.unreachable.Load(host); is {
			return nil, errs.New(errs.Unavailable, "no route to %s", host)
		}
		return c.Network.From(cfg.Name)(ctx, address)
	}
	one := &Coordinator{Config: cfg, cluster: c}
	c.coordinators = append(c.coordinators, one)
	one.Start()
}

// Start runs the coordinator, with the record that it had.
func (co *Coordinator) Start() {
	c, cfg := co.cluster, co.Config
	c.t.Helper()
	cfg.Listener = must(c.Network.Listen(cfg.Advertise))(c.t)
	co.stop = c.run(cfg.Name, must(coordinator.New(cfg))(c.t).Run)
}

// Stop ends the coordinator. Any goroutine may call it.
func (co *Coordinator) Stop() { co.stop() }

// run runs a daemon until stop is called, or the test ends.
func (c *Cluster) run(name string, daemon func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- daemon(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			c.t.Errorf("%s: %v", name, err)
		}
	})
	c.t.Cleanup(stop)
	return stop
}

// Leader waits until a coordinator leads, and returns it.
func (c *Cluster) Leader() (leader *Coordinator) {
	c.t.Helper()
	testwait.Until(c.t, "a coordinator leads", func() bool {
		i := slices.IndexFunc(c.coordinators, func(co *Coordinator) bool {
			status, err := c.apiOf(co).Cluster(c.t.Context())
			return err == nil && status.Name != "" && status.Leader == co.Config.Name
		})
		if i >= 0 {
			leader = c.coordinators[i]
		}
		return i >= 0
	})
	return leader
}

// API returns the present leader, as an admin reaches it.
func (c *Cluster) API() api.Calls {
	c.t.Helper()
	return c.apiOf(c.Leader())
}

func (c *Cluster) apiOf(co *Coordinator) api.Calls {
	return api.NewClient(c.operator.HTTP(co.Config.Advertise, pki.RoleCoordinator))
}

// HideFromCoordinators keeps the coordinators from calling a host, which can still call them. Any goroutine may call it.
func (c *Cluster) HideFromCoordinators(host string) {
	c.unreachable.Store(host, true)
	for _, co := range c.coordinators {
		c.Network.Reset(co.Config.Name, host)
	}
}
