package keeper

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/workload"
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
	conn, g, err := c.connect(ctx)
	if err != nil {
		return false, err
	}
	conn.Close()
	return g.Format < oldestCapable, nil
}

// IsReplaceable reports whether the worker may give a workload a new keeper at any time.
//
// An adopted tree needs nothing of its keeper. A tree that drover has started lives in its keeper's mounts, and only its
// parent learns how it ends. A stopped tree waits for the keeper that has stopped it.
func IsReplaceable(spec workload.Spec, state workload.State) bool {
	return !spec.Traits().Sandboxed && state != workload.Stopped
}

// MayDump refuses a live move, a checkpoint or a restore point of a workload whose keeper is too old and will not be
// replaced before the dump.
func (c *Client) MayDump(ctx context.Context, spec workload.Spec, state workload.State) error {
	if IsReplaceable(spec, state) {
		return nil
	}
	if tooOld, _ := c.IsTooOld(ctx); tooOld { // a dump starts a keeper that is missing
		return errTooOld(spec.Name)
	}
	return nil
}
