package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// Config configures a Coordinator.
type Config struct {
	Name      string         // a DNS label, unique among the coordinators
	Listen    string         // "host:port" to listen at; not needed with Listener
	Listener  net.Listener   // listened at instead of Listen; Run closes it
	Advertise string         // "host:port" at which workers and the other coordinators reach it
	Peers     []string       // "host:port" of other coordinators, in case their recorded addresses are out of date
	DataDir   string         // the log and snapshots
	Identity  *pki.Identity  // of the role coordinator, with this name
	Authority *pki.Authority // the cluster's, which every coordinator holds
	Log       *slog.Logger   // nil is slog.Default
	Witness   bool           // it votes and keeps the record, but never leads

	// SaveIdentity persists the identity after a renewal. It may be nil.
	SaveIdentity func(*pki.Identity) error
	// NextAuthority is the new key if this coordinator stopped during a key rotation. SaveAuthorities, if not nil,
	// persists both keys; next may be nil.
	NextAuthority   *pki.Authority
	SaveAuthorities func(now, next *pki.Authority) error

	// Bootstrap creates a single-node cluster named Cluster if DataDir has none. FirstOperator, if not nil, becomes its
	// admin. All other coordinators join with a token and get the record from the leader.
	Bootstrap     bool
	Cluster       string
	FirstOperator *api.Operator
	// RecoveryKey, if not "", becomes the cluster's unless the record has one.
	RecoveryKey recoverykey.Public

	Protocol  int                                                  // the one that it speaks; 0 is protocol.Current; for tests
	Dial      link.DialFunc                                        // nil is TCP
	Heartbeat time.Duration                                        // see consensus.Config
	Workers   func(pool *link.Pool, h record.Host) workerapi.Calls // nil reaches the host over the pool; for tests
}

// Coordinator is the coordinator daemon. Run starts it, and it serves API to authorized callers.
type Coordinator struct {
	cfg     Config
	node    *node.Node
	members *members.Members
	relay   *HeartbeatRelay
	api     net.Listener
	lead    atomic.Pointer[lead] // nil unless it is the leader and ready
	close   sync.Once
}

// API returns the leader's implementation of the API. It acts for the caller in the context (link.WithPeer), without
// authorizing it. On a follower, calls return errs.Unavailable.
func (c *Coordinator) API() api.Coordinator { return anyCoordinator{api.Through(c.asLeader), c} }

// New starts a coordinator's Raft node from its data directory. It serves nothing until Run. Always call Run, even with
// a cancelled ctx, because Run closes what New opened.
func New(cfg Config) (*Coordinator, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if err := cfg.notReplaced(); err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Dial == nil {
		cfg.Dial = link.DialTCP
	}
	if cfg.Protocol == 0 {
		cfg.Protocol = protocol.Current
	}
	c := &Coordinator{cfg: cfg, node: &node.Node{
		Name: cfg.Name, Log: cfg.Log.With("coordinator", cfg.Name), Dial: cfg.Dial,
		Pool: link.NewPool(cfg.Identity, link.WithDial(cfg.Dial)),
	}}
	c.members = members.New(c.node, members.Config{
		Advertise: cfg.Advertise, Peers: cfg.Peers, Witness: cfg.Witness, Protocol: cfg.Protocol, ReplacedFile: cfg.replacedFile(),
		DataDir: cfg.DataDir, Identity: cfg.Identity, SaveIdentity: cfg.SaveIdentity,
		Authority: cfg.Authority, NextAuthority: cfg.NextAuthority, SaveAuthorities: cfg.SaveAuthorities,
	})
	c.relay = NewRelay(c.node, c.receiver)
	c.api = c.members.Links.Listener(link.ChannelAPI, func(pki.Principal) bool { return true })
	peers := c.members.Links.Listener(link.ChannelRaft, func(p pki.Principal) bool { return p.Role == pki.RoleCoordinator })
	node, err := consensus.Open(consensus.Config{
		Self: consensus.Peer{Name: cfg.Name, Address: cfg.Advertise}, Dir: filepath.Join(cfg.DataDir, "record"),
		Listener: peers, Dial: c.dialPeer, Log: c.node.Log, Heartbeat: cfg.Heartbeat, Key: pki.Format(cfg.Identity.Signer.PublicKey()),
	})
	if err != nil {
		return nil, errors.Join(err, c.node.Pool.Close())
	}
	c.node.Node = node
	return c, nil
}

func (cfg Config) validate() error {
	if err := workload.ValidName("coordinator", cfg.Name); err != nil {
		return err
	}
	switch {
	case cfg.Identity == nil:
		return errs.New(errs.Invalid, "coordinator %s has no identity", cfg.Name).WithNext("drover cluster init CLUSTER, or join with a token")
	case cfg.Identity.Principal() != pki.Coordinator(cfg.Name):
		return errs.New(errs.Invalid, "the identity is %s's, not coordinator %s's", cfg.Identity.Principal(), cfg.Name)
	case cfg.Authority == nil:
		return errs.New(errs.Invalid, "coordinator %s does not have the cluster's authority", cfg.Name)
	case cfg.DataDir == "":
		return errs.New(errs.Invalid, "coordinator %s has no data directory", cfg.Name)
	case cfg.Bootstrap && cfg.Witness:
		return errs.New(errs.Invalid, "the first coordinator cannot be a witness").WithNext("set duty: full")
	case cfg.Bootstrap && cfg.Cluster == "":
		return errs.New(errs.Invalid, "a new cluster needs a name")
	}
	if _, port, err := net.SplitHostPort(cfg.Advertise); err != nil || port == "" || port == "0" {
		return errs.New(errs.Invalid, "coordinator %s: advertised address %q is not of the form host:port", cfg.Name, cfg.Advertise)
	}
	return nil
}

func (c *Coordinator) dialPeer(ctx context.Context, p consensus.Peer) (net.Conn, error) {
	return c.node.Pool.Open(ctx, p.Address, pki.Coordinator(p.Name).String(), link.ChannelRaft)
}

// Run serves until ctx is done and then waits for its goroutines. Call it once.
func (c *Coordinator) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var work sync.WaitGroup
	failed := make(chan error, 4)
	background := func(what string, f func(context.Context) error) {
		work.Go(func() {
			if err := f(ctx); err != nil && ctx.Err() == nil {
				failed <- errs.New(errs.KindOf(err), "%s: %w", what, err)
				cancel()
			}
		})
	}
	l, err := c.listen()
	if err != nil {
		return errors.Join(err, c.shutdown())
	}
	background("serve links", func(ctx context.Context) error { return c.members.Links.Serve(ctx, l) })
	background("serve the API", c.serveAPI)
	background("pass pulses on", c.relay.Run)
	background("lead", c.leadWhenElected)
	background("read the log", c.members.AwaitOutdated)
	background("stay a member", c.members.AwaitReplaced)
	work.Go(func() { c.members.Run(ctx) })
	if c.cfg.Bootstrap {
		background("found the cluster", c.found)
	}
	c.node.Log.Info("coordinator runs", "address", c.cfg.Advertise)
	<-ctx.Done()
	err = c.shutdown()
	work.Wait()
	select {
	case first := <-failed:
		return errors.Join(first, err)
	default:
		return err
	}
}

func (c *Coordinator) listen() (net.Listener, error) {
	if c.cfg.Listener != nil {
		return c.cfg.Listener, nil
	}
	l, err := net.Listen("tcp", c.cfg.Listen)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "coordinator %s cannot listen at %s: %w", c.cfg.Name, c.cfg.Listen, err).
			WithNext("see who has the port: ss -ltnp")
	}
	return l, nil
}

func (c *Coordinator) found(ctx context.Context) error {
	return c.node.Found(ctx, c.cfg.Protocol, record.Found{
		Cluster: c.cfg.Cluster, Name: c.cfg.Name, Address: c.cfg.Advertise, Operator: c.cfg.FirstOperator, RefuseUnmanaged: true,
	})
}

func (c *Coordinator) shutdown() (err error) {
	c.close.Do(func() { err = errors.Join(c.node.Close(), c.node.Pool.Close()) })
	return err
}
