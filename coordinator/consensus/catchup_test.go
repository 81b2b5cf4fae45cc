package consensus

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"drover/coordinator/record"
)

// leaderHeader is how the leader of leaderLink names itself.
var leaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte(Peer{"leader", "leader:1"}.raft())}

// leaderLink returns the transport of a leader that sends only what the test does.
func (l lab) leaderLink() *raft.NetworkTransport {
	l.t.Helper()
	listener, err := l.net.Listen("leader:1")
	if err != nil {
		l.t.Fatal(err)
	}
	from := l.net.From("leader")
	dial := func(ctx context.Context, p Peer) (net.Conn, error) { return from(ctx, p.Address) }
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: newStreams(listener, dial), Timeout: streamTimeout})
}

// pastOf sends a node the first entries of a founder's log, as a leader does that then falls silent.
func (l lab) pastOf(founder *store, to Peer) {
	l.t.Helper()
	transport := l.leaderLink()
	defer transport.Close()
	last, err := founder.LastIndex()
	req := raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: 9, LeaderCommitIndex: last}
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
		if err := l.staysNovice(n, dir).Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// staysNovice checks that c1 does not lead the past that it has got, also after a restart. It returns the restarted node.
func (l lab) staysNovice(n *Node, dir string) *Node {
	l.t.Helper()
	l.waitFor("it has the past", func() bool { return tokens(n) == 3 })
	for _, when := range []string{"at first", "after a restart"} {
		time.Sleep(time.Minute) //nolint:forbidigo // a bubble's time
		if n.Leads() || !n.Novice() {
			l.t.Errorf("%s it leads: %v, and is a novice: %v", when, n.Leads(), n.Novice())
		}
		if err := n.Close(); err != nil {
			l.t.Fatal(err)
		}
		n = l.openAs("c1", "the new key", dir)
	}
	return n
}

// rebuiltAs rebuilds the cluster in dir with a node's namesake as its survivor, who has key in the record. It sends the
// node the rebuild's snapshot, as a leader does that then falls silent.
func (l lab) rebuiltAs(key, dir string, to Peer) {
	l.t.Helper()
	o, err := OpenOffline(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		l.t.Fatal(err)
	}
	defer o.Close()
	o.State.Index, o.State.Format = o.Index+1000, 2 // the first with the keys of members
	o.State.Members[to.Name] = record.Member{Name: to.Name, Address: to.Address, Key: key}
	if err := o.Refound(to); err != nil {
		l.t.Fatal(err)
	}
	all, err := o.snapshots.List()
	if err != nil {
		l.t.Fatal(err)
	}
	meta, data, err := o.snapshots.Open(all[0].ID)
	if err != nil {
		l.t.Fatal(err)
	}
	defer data.Close()
	transport := l.leaderLink()
	defer transport.Close()
	req := raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: meta.Version, Term: 9, LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}
	var answer raft.InstallSnapshotResponse
	if err := transport.InstallSnapshot(raft.ServerID(to.Name), to.raft(), &req, &answer, data); err != nil || !answer.Success {
		l.t.Fatalf("it answers %+v: %v", answer, err)
	}
}

func TestANodeThatJoinsUnderASurvivorsNameDoesNotLeadItsRebuild(t *testing.T) {
	for survivor, key := range map[string]string{"the founder": "", "a member that had joined": "the old key"} {
		t.Run(survivor, func(t *testing.T) {
			inBubble(t, func(l lab) {
				old, dir := l.t.TempDir(), l.t.TempDir()
				n := l.openAs("c1", "the old key", old)
				l.found(n, 3)
				if err := n.Close(); err != nil {
					l.t.Fatal(err)
				}

				n = l.openAs("c1", "the new key", dir)
				l.rebuiltAs(key, old, n.self)
				n = l.staysNovice(n, dir)
				defer n.Close()

				l.rebuiltAs("the new key", old, n.self)
				l.waitFor("it leads a record that has its own key", func() bool { return n.Leads() && !n.Novice() })
			})
		})
	}
}
