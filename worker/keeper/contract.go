package keeper

import (
	"context"
	"log/slog"
	"os"

	"drover/engine"
	"drover/engine/calls"
	"drover/engine/filler"
	"drover/engine/inject"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/tree/cgroup"
)

// Keeper is the engine of one tree, as its worker uses it: the keeper process with CRIU, the filler, and what reads and
// throttles the tree. Client implements it, and documents the methods. Tests of moves put a fake in its place.
type Keeper interface {
	engine.Engine

	// The process.
	Spawn(ctx context.Context, c Config) error
	Leave(ctx context.Context) error
	End(ctx context.Context) error
	Pid(ctx context.Context) (int, error)
	Format(ctx context.Context) (int, error)
	IsTooOld(ctx context.Context) (bool, error)

	// The life of its tree.
	Start(ctx context.Context, l Launch, netns *os.File) (State, error)
	Watch(ctx context.Context, pid int, birth uint64) error
	State(ctx context.Context) (State, error)
	Wait(ctx context.Context) (State, error)
	KillTree(ctx context.Context, group cgroup.Group, images string) error

	// Dumps and holds, which outlast a worker.
	MayDump(ctx context.Context, t Tree) error
	Freezer() engine.Engine
	For(move migration.ID) Keeper
	ClaimDump() error
	Dumped() bool
	Images() string
	NetworkLock() string
	HoldOf(ctx context.Context, restore bool) (engine.Hold, error)
	Undo(ctx context.Context, t engine.Tree) error
	Forget(ctx context.Context) error

	// Memory.
	OpenMemory(t engine.Tree) (track.Memory, error)
	StartFiller(ctx context.Context, images, group string, memory filler.Files, eager bool) (letGo func(), err error)
	Filling() (Filling, error)

	// CPU time.
	Throttle(t engine.Tree, log *slog.Logger) (Throttle, error)
	Unthrottle(t engine.Tree, before string) error
}

// Throttle takes CPU time from a running tree. cgroup.Throttle implements it, and documents the methods.
type Throttle interface {
	Before() string
	How() string
	Set(percent int) error
	End(ctx context.Context) error
}

// Spawn starts the keeper unless one is alive; see the function of that name.
func (c *Client) Spawn(ctx context.Context, config Config) error {
	_, err := Spawn(ctx, c.Dir, config, c.Binary)
	return err
}

// Leave ends the keeper, if there is one, and waits until it is gone. A living tree is reparented to the host's init.
func (c *Client) Leave(ctx context.Context) error {
	if err := c.Quit(ctx); err != nil && errs.KindOf(err) != errs.Unavailable {
		return err
	}
	return Gone(ctx, c.Dir)
}

// End ends the keeper and the filler of a tree that is dead or needs neither, and removes their directory.
func (c *Client) End(ctx context.Context) error {
	if err := c.Quit(ctx); err != nil && errs.KindOf(err) != errs.Unavailable {
		_ = c.AbortDead(ctx) // if it fails, the keeper stays, which Gone reports
		_ = c.Quit(ctx)
	}
	if err := Gone(ctx, c.Dir); err != nil {
		return err
	}
	if err := EndFiller(ctx, c.Dir); err != nil {
		return err
	}
	return os.RemoveAll(string(c.Dir))
}

// KillTree kills a tree without the help of its keeper; see the function of that name.
func (*Client) KillTree(ctx context.Context, group cgroup.Group, images string) error {
	return KillTree(ctx, group, images)
}

// OpenMemory opens the memory of a tree that is held by a lazy dump (engine.DumpRequest.Lazy). The caller closes it.
func (*Client) OpenMemory(t engine.Tree) (track.Memory, error) { return track.OpenStill(t) }

// StartFiller starts the tree's filler; see the function of that name.
func (c *Client) StartFiller(ctx context.Context, images, group string, memory filler.Files, eager bool) (letGo func(), err error) {
	return StartFiller(ctx, c.Dir, images, group, memory, eager, c.Binary)
}

// Filling returns the progress of the tree's filler, even if an earlier worker has started that; see ReadFilling.
func (c *Client) Filling() (Filling, error) { return ReadFilling(c.Dir) }

// Throttle prepares to limit the running tree's CPU time.
func (*Client) Throttle(t engine.Tree, log *slog.Logger) (Throttle, error) {
	if !inject.Supported {
		return cgroup.NewThrottle(cgroup.Group(t.Cgroup))
	}
	return cgroup.NewResumingThrottle(cgroup.Group(t.Cgroup), calls.NewResumer(StartInjector, log))
}

// Unthrottle removes a throttle that a dead worker has left, whose Before was that. It does not thaw the tree.
func (*Client) Unthrottle(t engine.Tree, before string) error {
	return cgroup.Group(t.Cgroup).Unthrottle(before)
}
