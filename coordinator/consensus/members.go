package consensus

import (
	"context"

	"github.com/hashicorp/raft"

	"drover/internal/errs"
)

// Server is a Raft member.
type Server struct {
	Peer
	Voter bool
	// Redirected says that Address is not in the configuration yet; see Node.Redirect.
	Redirected bool
}

// Servers returns the members in this node's latest configuration, at the addresses where it reaches them.
func (n *Node) Servers() []Server {
	f := n.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	servers := serversOf(f.Configuration())
	for i, s := range servers {
		n.detours.prune(s.Peer)
		p := n.detours.follow(s.Peer)
		servers[i].Peer, servers[i].Redirected = p, p != s.Peer
	}
	return servers
}

func serversOf(c raft.Configuration) (servers []Server) {
	for _, s := range c.Servers {
		servers = append(servers, Server{Peer: peerOf(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return servers
}

// AddNonvoter adds a member that receives the log but has no vote, so it does not count towards the majority while it
// starts.
func (n *Node) AddNonvoter(ctx context.Context, p Peer) error {
	return n.member("add", p, n.configure(ctx, p, n.raft.AddNonvoter))
}

// Promote gives a member a vote. It should be up and have the log.
func (n *Node) Promote(ctx context.Context, p Peer) error {
	return n.member("promote", p, n.configure(ctx, p, n.raft.AddVoter))
}

// Expel removes a member.
func (n *Node) Expel(ctx context.Context, p Peer) error {
	return n.member("remove", p, n.change(ctx, func() raft.Future {
		return n.raft.RemoveServer(raft.ServerID(p.Name), 0, enqueueTimeout)
	}))
}

// HandOverTo brings a voter up to date and transfers the leadership to it.
func (n *Node) HandOverTo(ctx context.Context, p Peer) error {
	return n.member("hand the lead to", p, n.handOver(ctx, func(name string) bool { return name == p.Name }))
}

func (n *Node) member(what string, p Peer, err error) error {
	if err == nil {
		return nil
	}
	return errs.New(errs.KindOf(n.notLeader(err)), "%s coordinator %s: %w", what, p.Name, err)
}
