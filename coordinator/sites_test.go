package coordinator

import (
	"context"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/internal/protocol"
)

func TestAWitnessVotesAndPassesOnWhatOnlyItHas(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.waitFor("somebody leads", func() bool { return c.leader() != nil })
		first, second, witness := c.coordinators["c1"], c.coordinators["c2"], c.coordinators["c3"].cfg
		c.kill(c.coordinators["c3"])
		witness.Witness = true
		c.start(witness)
		c.kill(second)
		c.waitFor("c1 decides with the witness", func() bool {
			_, err := c.api("c1").NewToken(t.Context(), "worker", time.Hour)
			return err == nil
		})
		index := first.node.View().Index
		c.kill(first)
		second = c.start(second.cfg) // it lacks an entry, so only the witness can be elected
		c.waitFor("somebody leads", func() bool { return c.leader() != nil })
		if c.leader() != second || second.node.View().Index < index {
			t.Errorf("%s leads at %d, want c2 at %d", c.leader().cfg.Name, second.node.View().Index, index)
		}
		must(c.api("c2").RemoveCoordinator(t.Context(), "c1"))(t)
		_, err := c.api("c2").RemoveCoordinator(t.Context(), "c2")
		wantKind(t, "leaving the witness alone", err, errs.Conflict)
	})
}

func TestARebuiltClusterStopsOldCoordinatorsAndTakesNewOnes(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		survivor, old := c.coordinators["c3"], c.coordinators["c1"]
		c.waitFor("it has the record", func() bool { return survivor.node.Level() == protocol.Current })
		o := RebuildOptions{Off: []string{"c1", "c2"}, Reason: "fire"}
		_, err := Rebuild(t.Context(), survivor.cfg, o)
		wantKind(t, "while it runs", err, errs.Conflict)
		c.kill(survivor)
		_, err = Rebuild(t.Context(), survivor.cfg, o)
		wantKind(t, "while the majority answers", err, errs.Refused)
		c.kill(old)
		c.kill(c.coordinators["c2"])
		_, err = Rebuild(t.Context(), survivor.cfg, RebuildOptions{Off: o.Off[:1]})
		wantKind(t, "without a word on c2", err, errs.Refused)
		must(Rebuild(t.Context(), survivor.cfg, RebuildOptions{Off: o.Off, DryRun: true}))(t)
		must(Rebuild(t.Context(), survivor.cfg, o))(t)

		survivor = c.start(survivor.cfg)
		c.waitFor("it leads", func() bool { return c.leader() != nil })
		c.join("c2")
		if got := c.coordinators["c2"].node.Generation(); got == 0 || got != survivor.node.Generation() {
			t.Errorf("a new coordinator has generation %d, the survivor %d", got, survivor.node.Generation())
		}
		c.kill(survivor)
		c.start(survivor.cfg)

		back := old.cfg
		back.Listener = must(c.net.Listen(back.Advertise))(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		wantKind(t, "an old coordinator that comes back", must(New(back))(t).Run(ctx), errs.Refused)
		_, err = New(back)
		wantKind(t, "its next start", err, errs.Refused)
	})
}
