package consensus

import (
	"io"

	"github.com/hashicorp/raft"

	"drover/internal/errs"
)

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.incoming }

// SetHeartbeatHandler ignores Raft's handler, which changes the term beside the main loop. That loop could then write
// an entry under the term of another leader.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// receive passes the requests of other nodes to Raft's main loop, one at a time, until the transport is closed.
func (n *Node) receive() {
	t := n.transport
	heartbeats, answered := make(chan raft.RPC), make(chan *raft.AppendEntriesRequest, 1)
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && req.Term == n.raft.CurrentTerm() && !n.fsm.hasStopped() {
			// The answer only says that this node has not voted in a later term. It need not wait for the main loop,
			// which may be waiting for the disk.
			rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: t.header(), Term: req.Term, LastLog: n.raft.LastIndex(), Success: true}, nil)
			select {
			case answered <- req:
			default:
			}
			return
		}
		select {
		case heartbeats <- rpc:
		case <-t.closed:
		}
	})
	t.running.Go(func() {
		for {
			select {
			case rpc := <-t.NetworkTransport.Consumer():
				rpc.RespChan <- n.answer(rpc)
			case rpc := <-heartbeats:
				rpc.RespChan <- n.answer(rpc)
			case req := <-answered: // it puts off the next election
				n.answer(raft.RPC{Command: req})
			case <-t.closed:
				return
			}
		}
	})
}

// answer has Raft answer a request, in a form that it handles correctly.
func (n *Node) answer(rpc raft.RPC) raft.RPCResponse {
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		rpc.Command = corrected(*req, n.raft.AppliedIndex(), n.termAt(req.PrevLogEntry) != 0)
	case *raft.InstallSnapshotRequest:
		return n.install(rpc, req)
	}
	return n.deliver(rpc)
}

// deliver passes a request to Raft's main loop and returns its answer.
func (n *Node) deliver(rpc raft.RPC) raft.RPCResponse {
	if n.fsm.hasStopped() {
		return raft.RPCResponse{Error: n.Outdated()}
	}
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	select {
	case n.transport.incoming <- rpc:
		return <-answer
	case <-n.transport.closed:
		return raft.RPCResponse{Error: raft.ErrTransportShutdown}
	}
}

// termAt returns the term of an entry, or 0 if the log does not have it.
func (n *Node) termAt(index uint64) uint64 {
	var entry raft.Log
	if index == 0 || n.log.GetLog(index, &entry) != nil {
		return 0
	}
	return entry.Term
}

// corrected returns req as a follower should get it that has applied the log up to an index. hasPrevious says that its
// log has an entry at req.PrevLogEntry.
func corrected(req raft.AppendEntriesRequest, applied uint64, hasPrevious bool) *raft.AppendEntriesRequest {
	// Raft would also commit the follower's entries beyond the request, which may be a deposed leader's.
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, lastIndexOf(&req))
	// Raft would reject a request that begins within the snapshot. What is applied is the same on every leader.
	if !hasPrevious && req.PrevLogEntry <= applied {
		req.Entries = req.Entries[min(applied-req.PrevLogEntry, uint64(len(req.Entries))):]
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
	}
	return &req
}

// install has Raft install a snapshot, unless the node has its entries. Raft empties the log for any snapshot, also of
// later entries that the node has acknowledged, and goes on believing that it has them.
func (n *Node) install(rpc raft.RPC, req *raft.InstallSnapshotRequest) raft.RPCResponse {
	end := Position{req.LastLogTerm, req.LastLogIndex}
	if end.Index > n.raft.AppliedIndex() && n.termAt(end.Index) != end.Term {
		answer := n.deliver(rpc)
		if resp, ok := answer.Response.(*raft.InstallSnapshotResponse); ok && resp.Success && n.LogEnd() != end {
			n.fsm.stop(errs.New(errs.Failed, "a snapshot has replaced the log of coordinator %s, which must read it anew", n.self.Name).
				WithNext("systemctl restart drover-coordinator"))
		}
		return answer
	}
	if _, err := io.Copy(io.Discard, rpc.Reader); err != nil {
		return raft.RPCResponse{Error: err}
	}
	answer := n.deliver(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}})
	if resp, ok := answer.Response.(*raft.AppendEntriesResponse); ok {
		answer.Response = &raft.InstallSnapshotResponse{RPCHeader: resp.RPCHeader, Term: resp.Term, Success: resp.Success}
	}
	return answer
}
