package consensus

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// pastOf sends a node the first entries of a founder's log, as a leader does that then falls silent.
func (l lab) pastOf(founder *store, to Peer) {
	l.t.Helper()
	listener, err := l.net.Listen("leader:1")
	if err != nil {
		l.t.Fatal(err)
	}
	from := l.net.From("leader")
	dial := func(ctx context.Context, p Peer) (net.Conn, error) { return from(ctx, p.Address) }
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: newStreams(listener, dial), Timeout: streamTimeout})
	defer transport.Close()
	last, err := founder.LastIndex()
	req := raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte(Peer{"leader", "leader:1"}.raft())},
		Term:      9, LeaderCommitIndex: last,
	}
	for i := uint64(1); err == nil && i <= last; i++ {
		req.Entries = append(req.Entries, &raft.Log{})
		err = founder.GetLog(i, req.Entries[i-1])
	}
	var answer raft.AppendEntriesResponse
	if err == nil {
		err = transport.AppendEntries(raft.ServerID(to.Name), to.raft(), &req, &answer)
	}
	if err != nil || !answer.Success {
		l.t.Fatalf("it answers %+v: %v", answer, err)
	}
}

func TestANodeThatJoinsUnderTheFoundersNameDoesNotLeadItsPast(t *testing.T) {
	inBubble(t, func(l lab) {
		old, dir := l.t.TempDir(), l.t.TempDir()
		n := l.openAs("c1", "the old key", old)
		l.found(n, 3)
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		past, err := openStore(filepath.Join(old, logFile))
		if err != nil {
			t.Fatal(err)
		}
		defer past.Close()

		n = l.openAs("c1", "the new key", dir)
		l.pastOf(past, n.self)
		l.waitFor("it has the past", func() bool { return tokens(n) == 3 })
		for _, when := range []string{"at first", "after a restart"} {
			<-time.After(time.Minute)
			if n.Leads() || !n.Novice() {
				t.Errorf("%s it leads: %v, and is a novice: %v", when, n.Leads(), n.Novice())
			}
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			n = l.openAs("c1", "the new key", dir)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	})
}
