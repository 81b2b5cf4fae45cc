package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// detours are the new addresses of members, for as long as Raft's configuration has their old ones. Changing the
// configuration takes a majority, which may be reachable only by these.
type detours struct {
	mu     sync.Mutex
	byName map[string]detour
}

type detour struct{ from, to string }

// follow returns where to reach a member that has the address p.Address in the configuration.
func (d *detours) follow(p Peer) Peer {
	d.mu.Lock()
	defer d.mu.Unlock()
	if known, ok := d.byName[p.Name]; ok && known.from == p.Address {
		p.Address = known.to
	}
	return p
}

// prune forgets a member's detour once the configuration has another address for it. It may get the old one again.
func (d *detours) prune(configured Peer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byName[configured.Name].from != configured.Address {
		delete(d.byName, configured.Name)
	}
}

// Redirect makes this node reach a member at p.Address, until the configuration changes that member's address.
func (n *Node) Redirect(p Peer) {
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		if old := peerOf(s.Address); old.Name == p.Name {
			n.detours.mu.Lock()
			n.detours.byName[p.Name] = detour{old.Address, p.Address}
			n.detours.mu.Unlock()
		}
	}
}

// Readdress writes a member's address into the configuration. A voter keeps its vote. The caller must know that p is
// still a member, or it would be added again.
func (n *Node) Readdress(ctx context.Context, p Peer) error {
	return n.member("readdress", p, n.configure(ctx, p, n.raft.AddNonvoter))
}

// configure writes p into the configuration with add, which is Raft's AddVoter or AddNonvoter.
//
// Raft overwrites a follower's address while the goroutine that replicates to it may read it without the lock. That
// goroutine does so only after an answer. So it gets no answer from the old address during the change.
func (n *Node) configure(ctx context.Context, p Peer, add func(raft.ServerID, raft.ServerAddress, uint64, time.Duration) raft.IndexFuture) error {
	id, term := raft.ServerID(p.Name), n.raft.CurrentTerm()
	differs := func(s raft.Server) bool { return s.ID == id && s.Address != p.raft() }
	if slices.ContainsFunc(n.raft.GetConfiguration().Configuration().Servers, differs) {
		// Raft begins the change only when earlier ones are committed, and that may take this member's answers.
		if err := n.change(ctx, func() raft.Future { return n.raft.Barrier(enqueueTimeout) }); err != nil {
			return err
		}
		n.transport.answerOnlyFrom(id, p.raft())
		defer n.transport.answerOnlyFrom(id, "")
		limited, cancel := context.WithTimeout(ctx, enqueueTimeout)
		defer cancel()
		if err := n.awaitAsLeader(limited, term, func() bool { return !n.transport.handlesAnswer(id) }); err != nil {
			return err
		}
	}
	return n.change(ctx, func() raft.Future { return add(id, p.raft(), 0, enqueueTimeout) })
}
