package consensus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	leadPoll = 10 * time.Millisecond // nothing announces every change that awaitAsLeader waits for
	// stallLimit is for how many heartbeat timeouts a write may block a leader before it resigns.
	stallLimit = 10
)

var (
	errHandingOver = errors.New("it is handing the lead over")
	errNoSuccessor = errors.New("it has not caught up and won an election in time")
)

// Fresh verifies that this node is the leader and has applied everything that any leader acknowledged before the call.
// A following Read is linearizable. Only the first call of a term waits for disks.
func (n *Node) Fresh(ctx context.Context) error {
	if err := n.Outdated(); err != nil {
		return err
	}
	term := n.raft.CurrentTerm()
	if n.fresh.Load() != term {
		if err := n.change(ctx, func() raft.Future { return n.raft.Barrier(enqueueTimeout) }); err != nil {
			return n.notLeader(err)
		}
		n.fresh.Store(term)
	}
	// Raft's VerifyLeader also counts members without a vote, and answers to requests from before the call.
	before := n.transport.sent.Load()
	return n.notLeader(n.awaitAsLeader(ctx, term, func() bool {
		voters, support := n.voters(), 0
		for _, s := range voters {
			if string(s.ID) == n.self.Name {
				support++
			} else if accepted, _ := n.transport.probe(s, term, before); accepted {
				support++
			}
		}
		return support > len(voters)/2
	}))
}

// awaitAsLeader waits until done returns true. It fails once this node does not lead in the term.
func (n *Node) awaitAsLeader(ctx context.Context, term uint64, done func() bool) error {
	poll := time.NewTicker(leadPoll)
	defer poll.Stop()
	for {
		answered := n.transport.nextAnswer()
		if !n.Leads() || n.raft.CurrentTerm() != term {
			return raft.ErrLeadershipLost
		}
		if done() {
			return nil
		}
		select {
		case <-answered:
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (n *Node) voters() []raft.Server {
	all := slices.Clone(n.raft.GetConfiguration().Configuration().Servers)
	return slices.DeleteFunc(all, func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// change calls begin, which appends an entry to the log, and waits for the result. It refuses during a handover.
func (n *Node) change(ctx context.Context, begin func() raft.Future) error {
	n.changes.Add(1)
	defer n.changes.Add(-1)
	if n.handovers.Load() > 0 {
		return errHandingOver
	}
	return awaitFuture(ctx, begin())
}

// handOver has a voter start an election, and waits until this node has lost the lead. It takes the first that is
// eligible, answers and has the whole log.
//
// Raft's own transfer, if it is repeated and then interrupted, makes the node refuse every entry in later terms.
func (n *Node) handOver(ctx context.Context, eligible func(name string) bool) error {
	term, before := n.raft.CurrentTerm(), n.transport.sent.Load()
	if !n.Leads() {
		return raft.ErrNotLeader
	}
	n.handovers.Add(1)
	defer n.handovers.Add(-1)
	limited, cancel := context.WithTimeout(ctx, 2*n.heartbeat)
	defer cancel()
	var next raft.Server
	err := n.awaitAsLeader(limited, term, func() bool {
		return n.changes.Load() == 0 && slices.ContainsFunc(n.voters(), func(s raft.Server) bool {
			if next = s; string(s.ID) == n.self.Name || !eligible(string(s.ID)) {
				return false
			}
			accepted, index := n.transport.probe(s, term, before)
			return accepted && index >= n.raft.LastIndex()
		})
	})
	if err == nil {
		n.transport.callElection(next)
		err = n.awaitAsLeader(limited, term, func() bool { return false })
	}
	switch {
	case errors.Is(err, raft.ErrLeadershipLost):
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return errNoSuccessor
}

// watchLead feeds Leadership until the transport is closed. It makes a leader resign whose disk hangs: Raft would go on
// sending heartbeats, and so keep the others from electing one that can write.
func (n *Node) watchLead() {
	poll := time.NewTicker(n.heartbeat)
	defer poll.Stop()
	for {
		leads := false
		select {
		case <-n.transport.closed:
			return
		case leads = <-n.raft.LeaderCh():
		case <-poll.C:
			term := n.raft.CurrentTerm()
			if !n.Leads() || n.store.stalled() < stallLimit*n.heartbeat || len(n.voters()) < 3 { // fewer elect nobody without it
				continue
			}
			n.logger.Warn("giving up the lead, because a write to the record does not end", "file", n.store.path)
			n.transport.resigned.Store(term)
		}
		select {
		case <-n.leadership:
		default:
		}
		n.leadership <- leads
	}
}
