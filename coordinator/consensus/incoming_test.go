package consensus

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"drover/internal/errs"
)

// The leader is replaced before it notices. It then gets its successor's heartbeat, and a proposal.
func TestADeposedLeaderWritesNothingUnderItsSuccessorsTerm(t *testing.T) {
	inBubble(t, func(l lab) {
		c, s := l.trio(), l.script("c1")
		l.net.Cut("c1", "c2")
		l.net.Cut("c1", "c3")
		c.c3.transport.callElection(raft.Server{ID: "c2", Address: c.c2.self.raft()})
		term := l.leader(c.c2).Term()
		if !c.c1.Leads() {
			t.Fatal("c1 has noticed too soon")
		}
		s.must(s.appends(term, Position{}, 0, 0))
		_, err := c.c1.Propose(l.t.Context(), "test", newToken("too late"))
		if end := c.c1.LogEnd(); errs.KindOf(err) != errs.Unavailable || end.Term == term {
			t.Errorf("c2 leads in term %d, and the log of c1 ends at %+v: %v", term, end, err)
		}
		l.net.Heal("c1", "c2")
		l.net.Heal("c1", "c3")
		l.agree(c)
	})
}

// The leases of workloads are renewed only while there is a leader, and an election needs the disks.
func TestSlowDisksCostNoLeader(t *testing.T) {
	for name, slow := range map[string]struct{ leader, followers time.Duration }{
		"the followers'":                     {0, 3 * time.Second},
		"the followers', beyond the timeout": {0, 4 * streamTimeout},
		"the leader's":                       {3 * time.Second, 0},
		"all":                                {3 * time.Second, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(l lab) {
				c := l.trio()
				term := c.c1.Term()
				c.disks[c.c1].slow(slow.leader)
				c.disks[c.c2].slow(slow.followers)
				c.disks[c.c3].slow(slow.followers)
				written := make(chan error, 1)
				go func() {
					_, err := c.c1.Propose(l.t.Context(), "test", newToken("slow"))
					written <- err
				}()
				l.waitFor("the entry is committed", func() bool {
					began := time.Now()
					if err := c.c1.Fresh(l.t.Context()); err != nil || time.Since(began) > 0 {
						l.t.Fatalf("after %s the leader is confirmed with %v", time.Since(began), err)
					}
					return len(written) > 0
				})
				if err := <-written; err != nil {
					t.Error(err)
				}
				for _, d := range c.disks {
					d.set(nil)
				}
				l.agree(c)
				if !c.c1.Leads() || c.c1.Term() != term {
					t.Errorf("there was an election: the term was %d and is %d", term, c.c1.Term())
				}
			})
		})
	}
}

func TestFollowersWithSlowDisksElectALeader(t *testing.T) {
	inBubble(t, func(l lab) {
		c := l.trio()
		c.disks[c.c2].slow(50 * time.Millisecond)
		c.disks[c.c3].slow(50 * time.Millisecond)
		l.net.Kill("c1")
		l.net.Cut("c1", "c2")
		l.net.Cut("c1", "c3")
		began := time.Now()
		if l.leader(c.c2, c.c3); time.Since(began) > 10*time.Second { // the default lease has 15 s, and is renewed every 2 s
			t.Errorf("the election took %s", time.Since(began))
		}
	})
}

// follower returns a node that never stands for election, and a script for it.
func (l lab) follower(d *disk, dir string) (*Node, script) {
	return l.openOn(d, "c1", "", dir), l.script("c1")
}

func (l lab) hasTokens(n *Node, want ...string) {
	l.t.Helper()
	synctest.Wait()
	if got := hashes(n); !slices.Equal(got, want) {
		l.t.Errorf("it has the tokens %q, want %q", got, want)
	}
}

func TestAFollowerCommitsOnlyWhatTheLeaderHasCompared(t *testing.T) {
	inBubble(t, func(l lab) {
		n, s := l.follower(new(disk), l.t.TempDir())
		defer n.Close()
		s.must(s.appends(1, Position{}, 4, 1))
		s.must(s.appends(2, Position{1, 2}, 2, 4)) // the new leader has other entries at 3 and 4
		l.hasTokens(n, "1.2")
		s.must(s.appends(2, Position{1, 2}, 4, 4))
		l.hasTokens(n, "1.2", "2.3", "2.4")
	})
}

// A leader repeats a request whose answer was lost.
func TestTheEntriesAfterASnapshotMayComeTwice(t *testing.T) {
	inBubble(t, func(l lab) {
		n, s := l.follower(new(disk), l.t.TempDir())
		defer n.Close()
		s.must(s.installs(1, Position{1, 3}))
		s.must(s.appends(1, Position{1, 3}, 4, 3))
		s.must(s.appends(1, Position{1, 3}, 5, 3))
		s.must(s.appends(1, Position{1, 1}, 6, 6))
		l.hasTokens(n, "1.2", "1.3", "1.4", "1.5", "1.6")
	})
}

func TestALateSnapshotTakesNoAcknowledgedEntryAway(t *testing.T) {
	for _, committed := range []uint64{1, 4} {
		t.Run(fmt.Sprint(committed, " are committed"), func(t *testing.T) {
			inBubble(t, func(l lab) {
				dir := l.t.TempDir()
				n, s := l.follower(new(disk), dir)
				s.must(s.appends(1, Position{}, 5, committed))
				s.must(s.installs(2, Position{1, 3}))
				if n.Term() != 2 || s.installs(1, Position{1, 3}) {
					t.Errorf("it is in term %d, or takes the snapshot of a deposed leader", n.Term())
				}
				n.Close()
				n = l.open("c1", dir)
				defer n.Close()
				if end := n.LogEnd(); end != (Position{1, 5}) {
					t.Errorf("its log ends at %+v", end)
				}
			})
		})
	}
}

func TestASnapshotReplacesALongerLogOfADeposedLeader(t *testing.T) {
	for _, emptied := range []bool{true, false} { // or the node crashes before it empties the log
		t.Run(fmt.Sprint("emptied ", emptied), func(t *testing.T) {
			inBubble(t, func(l lab) {
				d, dir := new(disk), l.t.TempDir()
				n, s := l.follower(d, dir)
				s.must(s.appends(1, Position{}, 6, 0))
				s.must(s.appends(2, Position{}, 0, 0))
				if !emptied {
					d.fail(1, 0)
				}
				s.must(s.installs(2, Position{2, 3}))
				if err := n.Outdated(); errs.NextOf(err) == "" || s.elects("c2", 3, Position{1, 6}) {
					t.Errorf("it goes on with the end of its former log: %v", err)
				}
				n.Close()
				n = l.open("c1", dir)
				defer n.Close()
				if end := n.LogEnd(); end != (Position{2, 3}) {
					t.Errorf("its log ends at %+v", end)
				}
				s.must(s.appends(2, Position{2, 3}, 4, 4))
				l.hasTokens(n, "2.2", "2.3", "2.4")
			})
		})
	}
}

func TestAVoteThatIsCutShortGoesToNobodyElse(t *testing.T) {
	for _, write := range []int32{2, 3} { // the first is the term's
		t.Run(fmt.Sprint("write ", write), func(t *testing.T) {
			inBubble(t, func(l lab) {
				d, dir := new(disk), l.t.TempDir()
				n, s := l.follower(d, dir)
				s.must(s.elects("c3", 1, Position{}))
				s.must(s.appends(2, Position{}, 3, 3))
				d.fail(write, 0)
				s.elects("c2", 3, Position{2, 3})
				n.Close()
				n = l.open("c1", dir)
				defer n.Close()
				if s.elects("c3", 3, Position{}) {
					t.Error("it votes for c3, which lacks committed entries")
				}
				s.must(s.elects("c2", 3, Position{2, 3}))
				if s.elects("c3", 3, Position{2, 3}) {
					t.Error("it votes twice in a term")
				}
			})
		})
	}
}

func TestAFollowerThatCannotReplaceTheEndOfItsLogStops(t *testing.T) {
	inBubble(t, func(l lab) {
		d, dir := new(disk), l.t.TempDir()
		n, s := l.follower(d, dir)
		d.fail(2, 0) // after the term
		if s.appends(1, Position{}, 4, 1) || n.Outdated() != nil {
			t.Errorf("a write that can be repeated has failed: %v", n.Outdated())
		}
		s.must(s.appends(1, Position{}, 4, 1))
		d.fail(3, 0) // after the term and the deletion
		if s.appends(2, Position{1, 2}, 3, 3) || errs.NextOf(n.Outdated()) == "" {
			t.Errorf("it goes on with entries that it has deleted: %v", n.Outdated())
		}
		n.Close()
		n = l.open("c1", dir)
		defer n.Close()
		s.must(s.appends(2, Position{1, 2}, 3, 3))
		l.hasTokens(n, "1.2", "2.3")
	})
}
