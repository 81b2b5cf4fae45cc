package recovery

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// maxCopies bounds the attempts of one recovery.
const maxCopies = 6

// Recover gives a lost workload to a host that stores one of its restore points, and restores it there. If the restore
// fails, the previous owner gets it back. A host that meets damage lists its copy as damaged, so the next attempt takes
// another copy, or says which older point there is.
func (rc *Recovery) Recover(ctx context.Context, name string, o api.RecoverOptions) (out api.Recovered, err error) {
	done, err := rc.awaitTurn(ctx, name)
	if err != nil {
		return out, err
	}
	defer done()
	var with []string
	for range maxCopies {
		if out, err = rc.recoverOrStart(ctx, name, o); err == nil {
			with = append(with, out.With...)
			if err = rc.awaitMemory(ctx, out.Workload); workerapi.DamageIn(err) != "" {
				o.Off, o.Reason = "", "" // it has another owner now
			}
		}
		if workerapi.DamageIn(err) == "" || ctx.Err() != nil {
			break
		}
		rc.node.Log.Warn("a recovery has met a damaged restore point", "workload", name, "error", err)
	}
	for _, other := range with {
		if w, unknown := rc.lifecycle.Current(ctx, other); unknown == nil && err == nil {
			if err = rc.awaitMemory(ctx, w); err != nil {
				err = errs.New(errs.KindOf(err), "%s of its set: %w", other, err).WithNext("drover recover %s", other)
			}
		}
	}
	out.With = with
	return out, err
}

// awaitMemory waits until a recovered tree has all its memory, and fails if it is lost instead. It does not wait for a
// disk that hangs, or for a host that does not answer: the workload's status shows those.
func (rc *Recovery) awaitMemory(ctx context.Context, w api.Workload) error {
	st := w.Status
	for st.Filling && st.Trouble == "" && wait.Sleep(ctx, 100*time.Millisecond) {
		asking, cancel := context.WithTimeout(ctx, node.AskWithin)
		st, _ = rc.fleet.StatusOn(asking, w.Owner, w.Name) // without an answer it is zero
		cancel()
	}
	if !st.Unfilled() {
		return nil
	}
	if now, err := rc.node.Workload(w.Name); err == nil && rc.awaitEnd(ctx, &now) && now.Auto() {
		return errs.New(errs.Failed, "%s could not read its memory on %s, and is being recovered automatically", w.Name, w.Owner).
			WithNext("drover show %s", w.Name)
	}
	return workerapi.Damaged("its memory could not be read on " + w.Owner + ": " + st.End.Detail)
}
