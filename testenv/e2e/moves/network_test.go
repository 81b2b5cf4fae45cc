package moves

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

func TestAMoveOutlastsTheLossOfItsLink(t *testing.T) {
	shareArena(t, []bout{
		{"while it copies", aMoveWhoseNetworkStaysAwayEndsAtItsDeadline},
		{"in the freeze", aTreeWhoseLinkDiesInTheFreezeRunsAgainAtItsFreezeDeadline},
		{"after the verdict", afterTheVerdictTheNetworkBetweenTheHostsIsNotNeeded},
	})
}

func TestAMoveIsUndoneWhenTheTargetsHostDies(t *testing.T) {
	shareArena(t, []bout{
		{"before the verdict", aSourceGoesOnWhenTheTargetsHostDiesBeforeTheVerdict},
		{"after the verdict", aTreeIsReclaimedWhenItsNewHostHasRebooted},
	})
}

func TestTheVerdictDecidesWhenTheSourcesHostDies(t *testing.T) {
	shareArena(t, []bout{
		{"after the verdict", aTreeRunsOnItsNewHostThoughTheOldOneDiesAfterTheVerdict},
		{"before the verdict", aTreeIsLostWithItsHostBeforeTheVerdict},
	})
}

// untilOver leaves a move alone until it has ended.
func untilOver(_ *trial, over <-chan struct{}) { <-over }

func aMoveWhoseNetworkStaysAwayEndsAtItsDeadline(t *testing.T, a *arena) {
	m := a.strikeAt(t, point{at: copying, who: theLink, what: cutOff, ends: here}, untilOver, "--deadline", "15s")
	if !fixture.HasReason(m.Reasons, reason.DeadlinePassed) {
		t.Errorf("it ended %s, because of %q", m.Phase, m.Reason)
	}
}

// The workers cannot reach each other any more while the tree is frozen; the coordinator reaches both.
func aTreeWhoseLinkDiesInTheFreezeRunsAgainAtItsFreezeDeadline(t *testing.T, a *arena) {
	m := a.strikeAt(t, point{at: frozen, who: theLink, what: cutOff, ends: here}, func(_ *trial, over <-chan struct{}) {
		cutAt := time.Now()
		<-over
		if stood := time.Since(cutAt); stood > 15*time.Second {
			t.Errorf("it was over %s after the cut", stood)
		}
	}, "--freeze-deadline", "3s")
	if !fixture.HasReason(m.Reasons, reason.CutOverTooLong) || !strings.Contains(m.Reason, "3s") {
		t.Errorf("it ended %s, because of %q", m.Phase, m.Reason)
	}
}

func afterTheVerdictTheNetworkBetweenTheHostsIsNotNeeded(t *testing.T, a *arena) {
	for _, at := range []boundary{decided, running} {
		a.strikeAt(t, point{at: at, who: theLink, what: cutOff, ends: there}, untilOver)
	}
}

// Before the target holds the tree its host's death can only lead to ABORT: the tree goes on at once, and the migration has ended when
// the target is back and has nothing of it.
func aSourceGoesOnWhenTheTargetsHostDiesBeforeTheVerdict(t *testing.T, a *arena) {
	a.strikeAt(t, point{at: frozen, who: theHost, role: dst, what: killed, ends: here}, func(c *trial, _ <-chan struct{}) {
		c.comesTo(migration.Aborted)
		if err := c.service.call.goesOn(t); err != nil {
			t.Errorf("the client, while the target is away: %v", err)
		}
	})
}

// COMMIT has been recorded, and the target's host dies before it has carried it out. The source then stays held until the host has booted
// again. Nothing proves then that the tree has not written, so a person decides.
func aTreeIsReclaimedWhenItsNewHostHasRebooted(t *testing.T, a *arena) {
	m := a.strikeAt(t, point{at: decided, who: theHost, role: dst, what: killed, ends: here}, nil)
	if m.Verdict != migration.Reclaim {
		t.Errorf("its verdict was %q, because of %q, want %q", m.Verdict, m.Reason, migration.Reclaim)
	}
}

// Before the verdict a tree is lost with its host, as it would have been without a migration, and nothing of it is on the target.
func aTreeIsLostWithItsHostBeforeTheVerdict(t *testing.T, a *arena) {
	m := a.strikeAt(t, point{at: frozen, who: theHost, role: src, what: killed, ends: withHost}, func(c *trial, _ <-chan struct{}) {
		c.comesTo(migration.Aborted)
	})
	if m.Phase != migration.RolledBack || m.Verdict != migration.Abort {
		t.Errorf("it ended %s by %q: %s", m.Phase, m.Verdict, m.Reason)
	}
	a.AwaitWorkload(t, struckTree, "the record knows that the tree has ended with its host", func(w api.Workload) bool {
		return w.Owner == m.Source && w.Migration == "" && w.Status.State == workload.Lost
	})
	for _, w := range a.Workers {
		if n := a.service.copies(w.Host); n != 0 {
			t.Errorf("%d processes of it on %s", n, w.Name)
		}
	}
}

func aTreeRunsOnItsNewHostThoughTheOldOneDiesAfterTheVerdict(t *testing.T, a *arena) {
	a.strikeAt(t, point{at: decided, who: theHost, role: src, what: killed, ends: there}, func(c *trial, _ <-chan struct{}) {
		c.comesTo(migration.Released)
		if err := c.service.call.goesOn(t); err != nil {
			t.Errorf("the client, while the source is away: %v", err)
		}
	})
}
