package consensus

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"drover/coordinator/record"
)

// disk is what happens before each write of a node. The zero value does nothing.
type disk struct {
	mu     sync.Mutex
	before func() error
}

func (d *disk) set(before func() error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.before = before
}

func (d *disk) write() error {
	d.mu.Lock()
	before := d.before
	d.mu.Unlock()
	if before == nil {
		return nil
	}
	return before()
}

// slow makes every write take a time.
func (d *disk) slow(each time.Duration) {
	d.set(func() error { time.Sleep(each); return nil }) //nolint:forbidigo // a bubble's time
}

// fail makes the nth write from now on fail, after a time.
func (d *disk) fail(n int32, after time.Duration) {
	var count atomic.Int32
	d.set(func() error {
		if count.Add(1) != n {
			return nil
		}
		time.Sleep(after) //nolint:forbidigo // a bubble's time
		return syscall.ENOSPC
	})
}

// trio is a cluster of three voters, which c1 leads.
type trio struct {
	c1, c2, c3 *Node
	disks      map[*Node]*disk
}

func (l lab) trio() trio {
	c := trio{disks: map[*Node]*disk{}}
	open := func(name string) *Node {
		d := new(disk)
		n := l.openOn(d, name, "", l.t.TempDir())
		l.t.Cleanup(func() {
			d.set(nil)
			closed := make(chan error, 1)
			go func() { closed <- n.Close() }()
			l.waitFor(name+" is closed", func() bool { return len(closed) > 0 }) // a Raft that is blocked never is
		})
		c.disks[n] = d
		return n
	}
	c.c1, c.c2, c.c3 = open("c1"), open("c2"), open("c3")
	l.found(c.c1, 1)
	for _, n := range []*Node{c.c2, c.c3} {
		if err := c.c1.Promote(l.t.Context(), n.self); err != nil {
			l.t.Fatal(err)
		}
	}
	l.agree(c)
	return c
}

// leader waits for a leader among the nodes.
func (l lab) leader(among ...*Node) (leader *Node) {
	l.t.Helper()
	l.waitFor("one leads", func() bool {
		at := slices.IndexFunc(among, func(n *Node) bool { return n.Leads() && n.Fresh(l.t.Context()) == nil })
		if at >= 0 {
			leader = among[at]
		}
		return at >= 0
	})
	return leader
}

// agree fails the test unless all three come to apply the same entries, with the same result.
func (l lab) agree(c trio) {
	l.t.Helper()
	leader := l.leader(c.c1, c.c2, c.c3)
	last := fmt.Sprint("after ", leader.Applied())
	l.token(leader, last)
	for _, n := range []*Node{c.c1, c.c2, c.c3} {
		l.waitFor(n.self.Name+" has caught up", func() bool { return slices.Contains(hashes(n), last) })
		if !slices.Equal(hashes(n), hashes(leader)) {
			l.t.Fatalf("%s has the tokens %q, and the leader has %q", n.self.Name, hashes(n), hashes(leader))
		}
	}
}

func hashes(n *Node) []string { return slices.Sorted(maps.Keys(n.View().Tokens)) }

func newToken(hash string) record.TokenNew {
	return record.TokenNew{Hash: hash, Role: "worker", Expires: time.Now().Add(time.Hour)}
}

// script sends a node the requests of other nodes, in the order that a test wants.
type script struct {
	lab
	wire *raft.NetworkTransport
	to   Peer
}

func (l lab) script(to string) script {
	listener, err := l.net.Listen("script:1")
	if err != nil {
		l.t.Fatal(err)
	}
	dial := func(ctx context.Context, p Peer) (net.Conn, error) { return l.net.From("script")(ctx, p.Address) }
	wire := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: newStreams(listener, dial), Timeout: streamTimeout, Logger: newRaftLog(slog.New(slog.DiscardHandler)),
	})
	l.t.Cleanup(func() { wire.Close() })
	return script{l, wire, Peer{to, to + ":1"}}
}

func from(name string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(name), Addr: []byte(Peer{name, name + ":1"}.raft())}
}

// entry returns the command at a position of the script's log. The first founds the cluster, and each other one adds a
// token that is called TERM.INDEX.
func (s script) entry(at Position) *raft.Log {
	var change record.Change = newToken(fmt.Sprintf("%d.%d", at.Term, at.Index))
	if at.Index == 1 {
		change = record.Found{Cluster: "test", Name: "c2", Address: "c2:1"}
	}
	c, err := record.NewCommand(fmt.Sprint(at), time.Now(), "test", 1, change)
	if err != nil {
		s.t.Fatal(err)
	}
	data, err := json.Marshal(c)
	if err != nil {
		s.t.Fatal(err)
	}
	return &raft.Log{Index: at.Index, Term: at.Term, Type: raft.LogCommand, Data: data}
}

// appends sends, as c2 in a term, the entries of that term after one position and up to an index. It reports whether they
// were accepted.
func (s script) appends(term uint64, after Position, last, committed uint64) bool {
	req := raft.AppendEntriesRequest{RPCHeader: from("c2"), Term: term, PrevLogEntry: after.Index, PrevLogTerm: after.Term, LeaderCommitIndex: committed}
	for index := after.Index + 1; index <= last; index++ {
		req.Entries = append(req.Entries, s.entry(Position{term, index}))
	}
	var resp raft.AppendEntriesResponse
	return s.wire.AppendEntries("", s.to.raft(), &req, &resp) == nil && resp.Success
}

// installs sends, as c2 in a term, a snapshot of a log whose entries are all of the last one's term.
func (s script) installs(term uint64, last Position) bool {
	f := newFSM()
	for index := range last.Index {
		if err := f.Apply(s.entry(Position{last.Term, index + 1})); err != nil {
			s.t.Fatal(err)
		}
	}
	var state bytes.Buffer
	if err := f.state.Save(&state); err != nil {
		s.t.Fatal(err)
	}
	members := raft.Configuration{Servers: []raft.Server{{ID: "c2", Address: "c2@c2:1"}}}
	req := raft.InstallSnapshotRequest{
		RPCHeader: from("c2"), SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: last.Index, LastLogTerm: last.Term,
		Configuration: raft.EncodeConfiguration(members), ConfigurationIndex: 1, Size: int64(state.Len()),
	}
	var resp raft.InstallSnapshotResponse
	return s.wire.InstallSnapshot("", s.to.raft(), &req, &resp, &state) == nil && resp.Success
}

// elects reports whether a candidate whose log ends at a position gets the node's vote.
func (s script) elects(name string, term uint64, end Position) bool {
	req := raft.RequestVoteRequest{RPCHeader: from(name), Term: term, LastLogIndex: end.Index, LastLogTerm: end.Term, LeadershipTransfer: true}
	var resp raft.RequestVoteResponse
	return s.wire.RequestVote("", s.to.raft(), &req, &resp) == nil && resp.Granted
}

// must fails the test unless a request was accepted.
func (s script) must(accepted bool) {
	s.t.Helper()
	if !accepted {
		s.t.Fatal("the request was rejected")
	}
}
