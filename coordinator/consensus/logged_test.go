package consensus

import (
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
)

// three returns a cluster of three voters, which c1 leads, and their directories.
func (l lab) three() (nodes map[string]*Node, dirs map[string]string) {
	nodes, dirs = map[string]*Node{}, map[string]string{}
	for _, name := range []string{"c1", "c2", "c3"} {
		dirs[name] = l.t.TempDir()
		nodes[name] = l.open(name, dirs[name])
	}
	l.found(nodes["c1"], 1)
	for _, name := range []string{"c2", "c3"} {
		if err := nodes["c1"].Promote(l.t.Context(), Peer{name, name + ":1"}); err != nil {
			l.t.Fatal(err)
		}
	}
	l.waitFor("all know of each other", func() bool { return len(nodes["c2"].Servers()) == 3 && len(nodes["c3"].Servers()) == 3 })
	return nodes, dirs
}

func closeAll(nodes map[string]*Node) {
	for _, n := range nodes {
		n.Close()
	}
}

func TestAMemberWithoutAVoteDoesNotConfirmALeader(t *testing.T) {
	inBubble(t, func(l lab) {
		nodes, _ := l.three()
		defer closeAll(nodes)
		nodes["c4"] = l.open("c4", l.t.TempDir())
		if err := nodes["c1"].AddNonvoter(l.t.Context(), Peer{"c4", "c4:1"}); err != nil {
			t.Fatal(err)
		}
		l.waitFor("c4 follows", func() bool { return tokens(nodes["c4"]) == 1 && nodes["c1"].Fresh(l.t.Context()) == nil })
		l.net.Cut("c1", "c2")
		l.net.Cut("c1", "c3")
		if err := nodes["c1"].Fresh(l.t.Context()); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("cut off with c4, it is fresh: %v", err)
		}
		l.net.Heal("c1", "c2")
		l.net.Heal("c1", "c3")
	})
}

func TestTheLogIsReadBeforeThereIsALeaderAndNotOnceItIsOverwritten(t *testing.T) {
	inBubble(t, func(l lab) {
		nodes, dirs := l.three()
		defer closeAll(nodes)
		latest := func() (n int) {
			nodes["c1"].ReadLatest(func(s *record.State) { n = len(s.Tokens) })
			return n
		}
		l.net.Cut("c1", "c2")
		l.net.Cut("c1", "c3")
		nodes["c1"].Propose(l.t.Context(), "test", record.TokenNew{Hash: "lost", Role: "worker", Expires: time.Now().Add(time.Hour)})
		nodes["c1"].Close()
		l.net.Kill("c1")
		nodes["c1"] = l.open("c1", dirs["c1"])
		if tokens(nodes["c1"]) != 0 || latest() != 2 {
			t.Errorf("it has applied %d tokens, and its log has %d", tokens(nodes["c1"]), latest())
		}
		l.waitFor("another one leads", func() bool { return nodes["c2"].Leads() || nodes["c3"].Leads() })
		l.net.Heal("c1", "c2")
		l.net.Heal("c1", "c3")
		l.waitFor("the lost token is gone", func() bool { return latest() == 1 })
	})
}
