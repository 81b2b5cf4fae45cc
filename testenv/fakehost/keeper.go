package fakehost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"drover/engine"
	"drover/internal/model/migration"
	"drover/internal/protocol"
	"drover/internal/wait"
	"drover/worker/keeper"
	"drover/worker/tree/cgroup"
)

// fakeKeeper implements keeper.Keeper for one workload on one host. engine.go has its dumps and restores.
type fakeKeeper struct{ *place }

// Spawn has the step "spawn WORKLOAD".
func (k fakeKeeper) Spawn(context.Context, keeper.Config) error { return k.step("spawn " + k.name) }

func (k fakeKeeper) End(context.Context) error {
	k.endKeeper()
	return nil
}

func (fakeKeeper) Leave(context.Context) error                { return nil }
func (fakeKeeper) Pid(context.Context) (int, error)           { return os.Getpid(), nil }
func (fakeKeeper) Format(context.Context) (int, error)        { return protocol.Current, nil }
func (fakeKeeper) IsTooOld(context.Context) (bool, error)     { return false, nil }
func (fakeKeeper) Watch(context.Context, int, uint64) error   { return nil }
func (fakeKeeper) MayDump(context.Context, keeper.Tree) error { return nil }
func (fakeKeeper) ClaimDump() error                           { return nil }
func (fakeKeeper) Images() string                             { return "" }
func (fakeKeeper) NetworkLock() string                        { return "" }
func (k fakeKeeper) Freezer() engine.Engine                   { return k }
func (k fakeKeeper) For(migration.ID) keeper.Keeper           { return k }

// Start is not used: the fake driver starts the tree itself.
func (fakeKeeper) Start(context.Context, keeper.Launch, *os.File) (keeper.State, error) {
	return keeper.State{}, errors.ErrUnsupported
}

// State fails while the step "status" does.
func (k fakeKeeper) State(context.Context) (keeper.State, error) {
	if err := k.host.world.fault(k.host.name + ":status"); err != nil {
		return keeper.State{}, err
	}
	k.mu.Lock()
	c := k.kept
	k.mu.Unlock()
	if c == nil {
		return keeper.State{}, nil
	}
	return c.forKeeper(), nil
}

func (k fakeKeeper) Wait(ctx context.Context) (s keeper.State, err error) {
	wait.Until(ctx, 10*time.Millisecond, func() bool {
		s, err = k.State(ctx)
		return err == nil && (s.Exited || s.Pid == 0)
	})
	return s, ctx.Err()
}

// KillTree has the step "kill".
func (k fakeKeeper) KillTree(ctx context.Context, group cgroup.Group, _ string) error {
	return k.Kill(ctx, engine.Tree{Cgroup: string(group)})
}

func (k fakeKeeper) Dumped() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.dumped
}

func (k fakeKeeper) HoldOf(_ context.Context, restore bool) (engine.Hold, error) {
	if h := k.hold(); h != nil && h.isRestore == restore {
		return h, nil
	}
	return nil, nil //nolint:nilnil // it has none
}

// Undo has the step "thaw".
func (k fakeKeeper) Undo(context.Context, engine.Tree) error {
	if err := k.step("thaw"); err != nil {
		return err
	}
	if c := k.copy(); c.State() == Frozen {
		c.release(Running)
	}
	return nil
}

// Forget has the step "forget".
func (k fakeKeeper) Forget(context.Context) error {
	if err := k.step("forget"); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held = nil
	k.dumped = false
	return nil
}

// Throttle slows nothing down; a test that acts as the program reads Copy.Throttled.
func (k fakeKeeper) Throttle(engine.Tree, *slog.Logger) (keeper.Throttle, error) {
	return throttle(k), k.step("may-throttle")
}

func (k fakeKeeper) Unthrottle(_ engine.Tree, before string) error {
	return k.step("unthrottle-" + before)
}

type throttle struct{ *place }

func (throttle) Before() string { return "as-before" }
func (throttle) How() string    { return "words" }

func (t throttle) Set(percent int) error {
	if c := t.copy(); c.State() == Running {
		c.throttled(percent)
	}
	return t.step(fmt.Sprintf("throttle-%d", percent))
}

func (t throttle) End(context.Context) error {
	if c := t.copy(); c.State() == Frozen { // the end of a real one would have thawed it
		c.wrong("its throttle was ended while it was held")
	}
	t.copy().throttled(0)
	return t.step("throttle-end")
}
