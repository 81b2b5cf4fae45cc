package consensus

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"drover/internal/errs"
)

// An answer that was under way at the call may be from before another leader's election.
func TestALeaderIsConfirmedOnlyByRequestsAfterTheCall(t *testing.T) {
	inBubble(t, func(l lab) {
		const oneWay = 100 * time.Millisecond
		c := l.trio()
		l.net.Delay(oneWay)
		for range 10 {
			began := time.Now()
			if err := c.c1.Fresh(l.t.Context()); err != nil || time.Since(began) < 2*oneWay {
				t.Fatalf("it is confirmed after %s: %v", time.Since(began), err)
			}
		}
	})
}

func TestAFollowerInALaterTermDoesNotSupportALeader(t *testing.T) {
	inBubble(t, func(l lab) {
		c, s := l.trio(), l.script("c3")
		term := c.c1.Term()
		s.must(s.appends(term+1, Position{}, 0, 0))
		heartbeat := raft.AppendEntriesRequest{RPCHeader: from("c1"), Term: term}
		if c.c1.transport.AppendEntries("c3", c.c3.self.raft(), &heartbeat, new(raft.AppendEntriesResponse)) == nil {
			t.Error("Raft would count the answer as contact")
		}
	})
}

func TestAFollowerCatchesUpAfterItHasRejectedEntries(t *testing.T) {
	inBubble(t, func(l lab) {
		c := l.trio()
		for i := range 20 { // whether Raft's pipeline blocks is a matter of chance
			c.disks[c.c3].fail(1, 200*time.Millisecond)
			for j := range 3 {
				l.token(c.c1, fmt.Sprint(i, j))
			}
			l.waitFor("c3 has caught up", func() bool { return tokens(c.c3) == tokens(c.c1) })
			l.agree(c)
		}
	})
}

func TestALeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	inBubble(t, func(l lab) {
		c := l.trio()
		<-c.c1.Leadership()
		ctx, repair := context.WithCancel(l.t.Context())
		defer repair()
		c.disks[c.c1].set(func() error { <-ctx.Done(); return nil })
		go c.c1.Propose(ctx, "test", newToken("hangs"))
		began := time.Now()
		l.token(l.leader(c.c2, c.c3), "meanwhile")
		if took := time.Since(began); took > 12*time.Second {
			t.Errorf("the next leader took %s", took)
		}
		if err := c.c1.Fresh(ctx); c.c1.Leads() || c.c1.Leader().Name == "c1" || <-c.c1.Leadership() || errs.KindOf(err) != errs.Unavailable {
			t.Errorf("c1 still acts as the leader: %v", err)
		}
		repair()
		l.agree(c)
		if err := l.leader(c.c2, c.c3).HandOverTo(l.t.Context(), c.c1.self); err != nil {
			t.Fatal(err)
		}
		l.token(l.leader(c.c1), "it may lead again")
	})
}

func TestALeaderThatNobodyCanReplaceWaitsForItsDisk(t *testing.T) {
	inBubble(t, func(l lab) {
		d := new(disk)
		n := l.openOn(d, "c1", "", l.t.TempDir())
		defer n.Close()
		l.found(n, 0)
		d.slow(time.Minute)
		if l.token(n, "slow"); !n.Leads() {
			t.Error("it has resigned")
		}
	})
}

// A witness repeats a handover until one succeeds.
func TestALeaderWorksAgainAfterHandoversThatWereInterrupted(t *testing.T) {
	inBubble(t, func(l lab) {
		c := l.trio()
		for i := range 8 { // whether Raft's own transfer blocks is a matter of chance
			l.net.Cut("c1", "c3")
			for j := range 4 {
				l.token(c.c1, fmt.Sprint(i, j))
				if err := c.c1.HandOverTo(l.t.Context(), c.c3.self); err == nil {
					t.Fatal("the lead was handed to a node that is cut off")
				}
			}
			l.net.Cut("c1", "c2")
			l.leader(c.c2, c.c3)
			l.net.Heal("c1", "c2")
			l.net.Heal("c1", "c3")
			l.agree(c)
			if err := l.leader(c.c2, c.c3).HandOverTo(l.t.Context(), c.c1.self); err != nil {
				t.Fatal(err)
			}
			l.leader(c.c1)
			l.agree(c)
		}
	})
}

func TestALeaderThatIsClosedHandsOverToOneThatAnswers(t *testing.T) {
	inBubble(t, func(l lab) {
		nodes, _ := l.three()
		defer nodes["c2"].Close()
		defer nodes["c3"].Close()
		l.token(nodes["c1"], "last")
		nodes["c4"] = l.open("c4", l.t.TempDir()) // with it, a majority is left without c1 and c2
		defer nodes["c4"].Close()
		if err := nodes["c1"].Promote(l.t.Context(), nodes["c4"].self); err != nil {
			t.Fatal(err)
		}
		l.waitFor("c4 follows", func() bool { return tokens(nodes["c4"]) == 2 })
		l.net.Cut("c1", "c2")
		began, elected := time.Now(), make(chan time.Duration)
		go func() {
			l.leader(nodes["c3"], nodes["c4"])
			elected <- time.Since(began)
		}()
		nodes["c1"].Close()
		if took := <-elected; took >= nodes["c1"].heartbeat {
			t.Errorf("the others had to time out: %s", took)
		}
	})
}

func TestALeaderThatCannotLogAChangeOfMembersStops(t *testing.T) {
	inBubble(t, func(l lab) {
		c := l.trio()
		c.disks[c.c1].fail(1, 0)
		if err := c.c1.Expel(l.t.Context(), c.c3.self); err == nil || errs.NextOf(c.c1.Outdated()) == "" {
			t.Errorf("it goes on with members that are in no log: %v, %v", err, c.c1.Outdated())
		}
		if next := l.leader(c.c2, c.c3); len(next.Servers()) != 3 {
			t.Errorf("the members are %v", next.Servers())
		}
	})
}
