package consensus

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"drover/internal/wait"
)

// transport is Raft's network transport with corrections. This file has what a leader sends, and what it learns from
// the answers. incoming.go has what a node receives.
type transport struct {
	*raft.NetworkTransport
	self     Peer
	incoming chan raft.RPC // to Raft's main loop
	closed   chan struct{}
	running  sync.WaitGroup
	resigned atomic.Uint64 // a term in which this node sends no more as its leader
	sent     atomic.Uint64 // numbers the requests

	mu        sync.Mutex
	closing   bool
	followers map[raft.ServerID]follower
	answered  wait.Signal
}

// follower is what the leader knows of a member from its replies to Raft's requests.
type follower struct {
	term    uint64 // in which it last accepted this node as its leader
	request uint64 // the number of the newest request that it has accepted
	index   uint64 // up to which its log is known to equal that of the term's leader
	failing bool   // the last heartbeat got no answer
	probed  bool   // a heartbeat of probe is under way

	only     raft.ServerAddress // if set, answers to entries that were sent elsewhere are withheld; see Node.configure
	handling bool               // Raft has got an answer after which it reads the address, and has sent nothing since
}

var (
	errResigned = errors.New("its disk does not answer")
	errDeposed  = errors.New("it knows a newer term")
	errMoving   = errors.New("its address is being changed")
)

func newTransport(streams *streams, cfg Config) *transport {
	return &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: streams, MaxPool: 3, Timeout: streamTimeout, Logger: newRaftLog(cfg.Log),
			// Raft's pipeline can block for ever once a follower has rejected a request.
			MaxRPCsInFlight: 1,
		}),
		self: cfg.Self, incoming: make(chan raft.RPC), closed: make(chan struct{}), followers: map[raft.ServerID]follower{},
	}
}

// LocalAddr returns the advertised address instead of the listener's.
func (t *transport) LocalAddr() raft.ServerAddress { return t.self.raft() }

// Close closes all connections and waits for the transport's goroutines. It may be repeated.
func (t *transport) Close() error {
	t.mu.Lock()
	if !t.closing {
		t.closing = true
		close(t.closed)
	}
	t.mu.Unlock()
	err := t.NetworkTransport.Close()
	t.running.Wait()
	return err
}

func (t *transport) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.self.Name), Addr: []byte(t.self.raft())}
}

// AppendEntries implements raft.Transport, and notes what the answer shows.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !isHeartbeat(req) {
		t.update(id, func(f *follower) { f.handling = false })
	}
	if t.resigned.Load() == req.Term {
		return errResigned
	}
	number := t.sent.Add(1)
	err := t.NetworkTransport.AppendEntries(id, to, req, resp)
	if err == nil && resp.Term > req.Term && isHeartbeat(req) { // Raft would take the answer for support
		err = errDeposed
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	switch {
	case isHeartbeat(req):
		f.failing = err != nil
	case err == nil && f.only != "" && f.only != to:
		err = errMoving
	case err == nil:
		f.handling = resp.Success && len(req.Entries) > 0 || resp.Term > req.Term
	}
	if err == nil && resp.Success && req.Term >= f.term {
		if req.Term > f.term {
			f.term, f.request, f.index = req.Term, 0, 0
		}
		f.request, f.index = max(f.request, number), max(f.index, lastIndexOf(req))
		t.answered.Broadcast()
	}
	t.followers[id] = f
	return err
}

func (t *transport) update(id raft.ServerID, change func(*follower)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	change(&f)
	t.followers[id] = f
}

// answerOnlyFrom withholds a member's answers to entries that were sent to another address. An empty address ends that.
func (t *transport) answerOnlyFrom(id raft.ServerID, address raft.ServerAddress) {
	t.update(id, func(f *follower) { f.only = address })
}

// handlesAnswer reports whether Raft may still be acting on a member's last answer. It sends again within its CommitTimeout.
func (t *transport) handlesAnswer(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.followers[id].handling
}

func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return lastIndexOf(req) == 0 && req.LeaderCommitIndex == 0
}

// lastIndexOf returns the index up to which a follower that accepts req has the leader's log.
func lastIndexOf(req *raft.AppendEntriesRequest) uint64 {
	return req.PrevLogEntry + uint64(len(req.Entries))
}

// nextAnswer returns a channel that is closed when a follower next accepts a request.
func (t *transport) nextAnswer() <-chan struct{} { return t.answered.Next() }

// probe reports whether s has accepted a request of the term with a number above after, and how much of the log it has.
// If it has accepted none, probe sends it a heartbeat. This node must have been elected in the term.
func (t *transport) probe(s raft.Server, term, after uint64) (accepted bool, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[s.ID]
	if f.term == term && f.request > after {
		return true, f.index
	}
	if f.probed || f.failing || t.closing { // Raft's own heartbeats find a member that is back
		return false, 0
	}
	f.probed = true
	t.followers[s.ID] = f
	t.running.Go(func() {
		err := t.AppendEntries(s.ID, s.Address, &raft.AppendEntriesRequest{RPCHeader: t.header(), Term: term}, new(raft.AppendEntriesResponse))
		t.mu.Lock()
		defer t.mu.Unlock()
		f := t.followers[s.ID]
		f.probed = false
		t.followers[s.ID] = f
		if err == nil { // a caller that came meanwhile needs another one
			t.answered.Broadcast()
		}
	})
	return false, 0
}

// callElection tells s to start an election at once, and does not wait for the answer.
func (t *transport) callElection(s raft.Server) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closing {
		t.running.Go(func() {
			_ = t.TimeoutNow(s.ID, s.Address, &raft.TimeoutNowRequest{RPCHeader: t.header()}, new(raft.TimeoutNowResponse)) // the caller sees who leads
		})
	}
}
