package keeper

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/protocol"
)

// oldestCapable is the greeting's format of release 0.4.0. An older keeper only watches its tree and ends the hold that it
// has. It would ignore options that a start, a dump or a restore depends on, and its dumps can damage a tree.
const oldestCapable = 9

// needsCapableKeeper reports whether a keeper before oldestCapable must not be asked for an operation.
func needsCapableKeeper(op string) bool {
	return op == opStart || op == opDump || op == opFreeze || op == opRestore
}

// errTooOld returns the refusal for a workload whose keeper is before oldestCapable.
func errTooOld(name string) error {
	return errs.New(errs.Refused, "the keeper of service %s is of a release before 0.4.0, and too old to dump it", name).
		WithNext("drover restart %s", name)
}

// IsTooOld reports whether the keeper is too old to dump its tree. It only reads the keeper's greeting. Without a keeper
// it fails with errs.Unavailable.
func (c *Client) IsTooOld(ctx context.Context) (bool, error) {
	format, err := c.Format(ctx)
	return err == nil && format < oldestCapable, err
}

// Format returns the protocol of the keeper's release.
func (c *Client) Format(ctx context.Context) (int, error) {
	conn, g, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	conn.Close()
	return g.Format, nil
}

// Tree is what decides whether a workload's keeper may be replaced.
type Tree struct {
	Spec       workload.Spec
	State      workload.State
	OutputHeld bool
	// HasTaskState says that it has state which a keeper of protocol.Previous leaves out of its dumps.
	HasTaskState bool
}

// AllowsNewKeeper reports whether the worker may give the tree a new keeper at any time.
//
// An adopted tree needs nothing of its keeper. A stopped tree waits for the keeper that has stopped it. Of a tree that
// drover has started, only the parent learns the exit status before Linux 6.15. That status is given up if the tree's
// output is held, because without restore points it would never answer again.
func (t Tree) AllowsNewKeeper() bool {
	if t.State == workload.Stopped {
		return false
	}
	return !t.Spec.Traits().Sandboxed || t.OutputHeld
}

// GetsNewestKeeper reports whether the worker replaces a keeper of any earlier release before a dump. It does so wherever
// that costs nothing, because such a keeper saves less of the tree's state.
func (t Tree) GetsNewestKeeper() bool { return t.AllowsNewKeeper() && !t.Spec.Traits().Sandboxed }

// MayDump refuses a live move, a checkpoint or a restore point of a workload whose keeper is too old and will not be
// replaced before the dump.
func (c *Client) MayDump(ctx context.Context, t Tree) error {
	format, err := c.Format(ctx)
	if err != nil {
		return nil //nolint:nilerr // a dump starts a keeper that is missing
	}
	switch {
	case format < oldestCapable && !t.AllowsNewKeeper():
		return errTooOld(t.Spec.Name)
	case format == protocol.Previous && t.HasTaskState && !t.GetsNewestKeeper():
		return errs.New(errs.Refused, "the keeper of service %s is of release 0.4.0, and cannot save its protection keys, special sockets or similar state", t.Spec.Name).
			WithNext("drover restart %s", t.Spec.Name)
	}
	return nil
}
