// Package members decides who belongs to the cluster: coordinators, hosts and users, their tokens, certificates and
// keys, the coordinators' addresses, and the format of the record that all of them read. It owns the cluster's private
// keys. Unlike the leader's parts, it lasts as long as the daemon. Start with Members, then join.go and admission.go.
package members

import (
	"context"
	"sync"
	"sync/atomic"

	"drover/coordinator/node"
	"drover/internal/crypto/pki"
	"drover/transfer/link/linkserver"
	workerapi "drover/worker/api"
)

// maxWorkerConns lets one coordinator serve 10,000 hosts, even while each renews its certificates.
const maxWorkerConns = 32 << 10

// Config is the part of coordinator.Config that concerns membership.
type Config struct {
	Advertise                string
	Peers                    []string
	Witness                  bool
	Protocol                 int
	DataDir                  string
	ReplacedFile             string // where it notes that a rebuild has replaced it
	Identity                 *pki.Identity
	SaveIdentity             func(*pki.Identity) error
	Authority, NextAuthority *pki.Authority
	SaveAuthorities          func(now, next *pki.Authority) error
}

// Members is a coordinator's part in the cluster's membership.
type Members struct {
	Links *linkserver.Server  // admits those whom the record knows
	Certs *linkserver.Renewal // this coordinator's own

	cfg   Config
	node  *node.Node
	keys  keyring
	leads atomic.Bool
	// reported is the leader that another member has last named; see askForLeader.
	reported atomic.Pointer[reportedLeader]
	// replaced receives a value when a rebuild has replaced this coordinator.
	replaced chan struct{}
	boots    sync.Map // see BootOf
	// membership is held while the cluster's coordinators change, so that one that is being removed is not given a
	// vote.
	membership sync.Mutex
}

// Facts returns what a host has last told the leader of itself.
type Facts func(host string) workerapi.HostFacts

// New returns the Members of a coordinator. It does not use Raft yet, which needs Links to start.
func New(n *node.Node, cfg Config) *Members {
	mb := &Members{
		cfg: cfg, node: n, replaced: make(chan struct{}, 1),
		keys: keyring{save: cfg.SaveAuthorities, now: cfg.Authority, next: cfg.NextAuthority},
	}
	mb.Links = linkserver.NewServer(cfg.Identity, linkserver.Options{
		Keys: mb.holderOf, Token: mb.joinerOf, Removed: mb.removed, Unsure: mb.unsureOfPeers,
		Log: n.Log, MaxWorkers: maxWorkerConns,
	})
	mb.Certs = &linkserver.Renewal{Own: cfg.Identity, Ask: mb.renewOwn, Save: cfg.SaveIdentity, Pool: n.Pool, Server: mb.Links, Log: n.Log}
	return mb
}

// Run does what every coordinator does for its membership, until ctx is done.
func (mb *Members) Run(ctx context.Context) {
	node.RunAll(ctx, mb.greet, mb.askForLeader, mb.Certs.Run, mb.followKeys, mb.hangUp)
}

// Lead does what only the leader does for the members, until ctx is done.
func (mb *Members) Lead(ctx context.Context, facts Facts) {
	mb.leads.Store(true)
	defer mb.leads.Store(false)
	raiseLevel := func(ctx context.Context) { mb.raiseLevel(ctx, facts) }
	node.RunAll(ctx, mb.admitMembers, raiseLevel, mb.stopReplaced, mb.settle)
}
