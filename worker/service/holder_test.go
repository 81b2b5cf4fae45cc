package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/keeper"
	"drover/worker/snapshot"
)

// holdDuringPoint lets a move dump the tree between the rounds of a restore point and its freeze. It returns the
// freeze's error.
func (h *Host) holdDuringPoint(ctx context.Context, s step) error {
	taken, err := h.PointsOf(ctx, s.Name)
	if err != nil {
		return err
	}
	t := taken.(*Taker)
	if err := t.Begin(ctx, io.Discard, func(context.Context) bool { return false }); err != nil {
		return err
	}
	t.Close() // as the guard does when a move opens
	if err := h.holdSource(ctx, s); err != nil {
		return err
	}
	_, err = t.Freeze(ctx, nil, new(snapshot.Manifest))
	return err
}

// undoAsCheckpoint does what a checkpoint does to a dump that it takes for its own, without looking at the record.
func (h *Host) undoAsCheckpoint(ctx context.Context, s step) error {
	k := h.here.Keeper(s.Name).(*keeper.Client)
	if err := k.AbortDead(ctx); errs.KindOf(err) != errs.Conflict {
		return errors.Join(fmt.Errorf("the hold of %s was taken for that of a dead tree", s.Name), err)
	}
	return k.Undo(ctx, h.here.Store.Get(s.Name).Tree())
}

// Each step is a new worker, so the holder also outlasts restarts.
func TestNoOtherOrderEndsTheHoldOfAMove(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.do(step{Do: "start", Spec: counterSpec("counter"), Epoch: 1})
	alpha.waitCount("counter")
	for _, order := range []step{
		{Do: "hold-during-point", Migration: "m1"}, {Do: "undo-as-checkpoint"}, {Do: "checkpoint", Dir: "/root/c", Final: migration.Running},
		{Do: "continue"}, {Do: "stop"}, {Do: "rm", Force: true}, {Do: "rm-copy"}, {Do: "hold", Migration: "m2"},
	} {
		order.Name, order.Epoch = "counter", 1
		if o := alpha.try(order); o.Kind != errs.Conflict.String() {
			t.Errorf("%s: %s: %s", order.Do, o.Kind, o.Error)
		}
		if alpha.sh("cat "+of("counter", groupOf)+"/cgroup.freeze") != "1" {
			t.Fatalf("%s has thawed the source of a move", order.Do)
		}
	}
	alpha.do(step{Do: "abort", Migration: "m1", Epoch: 1}) // it fails if the keeper has no hold
	alpha.waitCount("counter")
	alpha.do(step{Do: "checkpoint", Name: "counter", Dir: "/root/c", Final: migration.Running})
	inSequence(t, alpha.do(step{Do: "logs", Name: "counter"}).Logs)
}
