package consensus

import (
	"context"
	"sync"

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
	return n.member("readdress", p, n.change(ctx, func() raft.Future {
		return n.raft.AddNonvoter(raft.ServerID(p.Name), p.raft(), 0, enqueueTimeout)
	}))
}
