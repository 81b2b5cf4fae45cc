package keeper

import (
	"errors"
	"io/fs"
	"os"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// A move's dump has one holder: that move. Its tree may already run on the target, so no other client may abort, commit,
// undo, forget or replace the dump, or continue the tree. Dumps of checkpoints and restore points name no holder: the
// worker keeps the workload locked while they last, so whoever finds one has found it abandoned.
//
// Both ends check this. The keeper remembers the move with its hold. The client notes it in the keeper's directory,
// which also covers a keeper that has died or is of release 0.4.0, which knows no holders.

// For returns a client of the same keeper that acts for a move's source.
func (c *Client) For(move migration.ID) Keeper {
	mover := *c
	mover.Move = move
	return &mover
}

// Holder returns the move whose dump has been started and not yet forgotten, or "".
func (c *Client) Holder() (migration.ID, error) {
	move, err := os.Readlink(c.Dir.holder())
	return migration.ID(move), errs.WrapAs(errs.Failed, errs.Except(err, fs.ErrNotExist), "read who holds the service")
}

// ClaimDump makes the client's move the holder of a dump that has none, as one that a worker of protocol.Previous has left.
func (c *Client) ClaimDump() error {
	if !c.Dumped() {
		return nil
	}
	return c.noteHolder()
}

// noteHolder records the client's move as the holder, if it has one.
func (c *Client) noteHolder() error {
	if c.Move == "" {
		return nil
	}
	err := os.Symlink(string(c.Move), c.Dir.holder())
	if errors.Is(err, fs.ErrExist) {
		return c.checkHolder()
	}
	return errs.WrapAs(errs.Failed, err, "record who holds the service")
}

// checkHolder fails if a move other than the client's holds the tree.
func (c *Client) checkHolder() error {
	holder, err := c.Holder()
	if err != nil {
		return err
	}
	return mayEnd(holder, c.Move)
}

// checkHolder fails if the keeper's hold belongs to a move other than the one that sent r.
func (k *keeper) checkHolder(r request) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return mayEnd(k.holder, r.Move)
}

// mayEnd fails unless asker may end a dump of holder. Either is "" if it is not a move.
func mayEnd(holder, asker migration.ID) error {
	if holder == "" || holder == asker {
		return nil
	}
	return errs.New(errs.Conflict, "migration %s holds the service: %w", holder, engine.ErrBusy).
		WithNext("wait for it: drover watch %s", holder)
}
