package keeper

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/errs"
	"drover/worker/tree/cgroup"
)

// A dump locks connections and puts sockets into repair mode. Normally CRIU or the keeper undoes that. If both die, the
// worker must, and it needs the lock's name from CRIU's log. So the worker notes the image directory before each dump,
// and removes the note when the hold is forgotten.

// noteDump records the holder and the image directory of a dump that is about to start.
func (c *Client) noteDump(images string) error {
	if err := c.forgetDump(); err != nil {
		return err
	}
	if err := c.noteHolder(); err != nil {
		return err
	}
	images, err := filepath.Abs(images)
	if err == nil {
		err = os.Symlink(images, c.Dir.dump())
	}
	return errs.WrapAs(errs.Failed, err, "record the path of the dump's images")
}

// forgetDump removes what noteDump has recorded, unless another holds that dump.
func (c *Client) forgetDump() error {
	if err := c.checkHolder(); err != nil {
		return err
	}
	err := errs.Except(os.Remove(c.Dir.dump()), fs.ErrNotExist)
	if err == nil {
		err = errs.Except(os.Remove(c.Dir.holder()), fs.ErrNotExist)
	}
	return errs.WrapAs(errs.Failed, err, "remove the recorded path of the dump's images")
}

// Dumped reports whether a dump has been started and not yet forgotten.
func (c *Client) Dumped() bool {
	_, err := os.Lstat(c.Dir.dump())
	return err == nil
}

// Images returns the image directory of a dump that has been started and not yet forgotten, or "".
func (c *Client) Images() string {
	images, err := os.Readlink(c.Dir.dump())
	if err != nil {
		return ""
	}
	return images
}

// NetworkLock returns the criu.LockName of the table that the dump left in the tree's network namespace, or "". It
// works without a keeper.
func (c *Client) NetworkLock() string {
	images := c.Images()
	if images == "" {
		return ""
	}
	return criu.LockName(images)
}

// workEnds is how long Undo waits for a running dump.
const workEnds = 2 * time.Second

// Undo resumes a tree after a dump, whatever state that left it in. It aborts the hold, even one that the worker never
// learned of. Then it takes sockets out of repair mode, removes the network lock and thaws the cgroup, in that order. A
// normally running tree is not affected. It refuses the dump of a move other than the client's.
//
// If a dump is still running after workEnds, Undo fails without a change and can be retried. It works without a keeper,
// but a living keeper must answer.
func (c *Client) Undo(ctx context.Context, t engine.Tree) error {
	within, cancel := context.WithTimeout(ctx, workEnds)
	defer cancel()
	hold, err := c.HoldOf(within, false)
	if err == nil && hold != nil {
		err = hold.Abort(ctx)
	}
	if err != nil && (errs.KindOf(err) != errs.Unavailable || Gone(within, c.Dir) != nil) {
		return err
	}
	return c.undo(ctx, t)
}

// undo reverts a dump without the help of the keeper or CRIU.
func (c *Client) undo(ctx context.Context, t engine.Tree) error {
	if err := c.checkHolder(); err != nil {
		return err
	}
	if images := c.Images(); images != "" {
		if err := criu.New(criu.Config{Injector: StartInjector}).Undo(t, images); err != nil {
			return err
		}
	}
	if t.Cgroup == "" {
		return nil
	}
	return cgroup.Group(t.Cgroup).Thaw(ctx)
}
