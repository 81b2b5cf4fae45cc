package service

import (
	"context"
	"time"

	"drover/engine"
	"drover/worker/barrier"
	"drover/worker/files/volumes"
	"drover/worker/points"
	"drover/worker/records"
	"drover/worker/snapshot"
)

// Each member's point has its own copy of a volume that members of a set have in common, and a recovery uses one of them.
// So the copies have to be equal: they are completed while all are frozen and dumped, and none resumes before that.

// sharers lists the processes of the other protected workloads that have a volume in common with the tree.
func (t *Taker) sharers() (pids []int) {
	own := volumes.MemberOf(t.Record.Spec, "")
	for _, value := range t.svc.host.copied.Range {
		if other, ok := value.(volumes.Member); ok && other.Name != own.Name && volumes.NewCommon(own, []volumes.Member{other}) != nil {
			pids = append(pids, t.svc.host.here.Store.Get(other.Name).Pids()...)
		}
	}
	return pids
}

// dumpWith is Dump in step with the trees that share the point's instant, which it stores in taken. with may be nil.
func (t *Taker) dumpWith(
	ctx context.Context, with *barrier.Party, r records.Record, dir *snapshot.Dir, options engine.Options, taken *points.Taken,
) (engine.Hold, snapshot.Manifest, error) {
	t.With = with
	if with != nil {
		with.SharesFiles = len(t.sharers()) > 0
		options.ResetConnections = true // the point has the members' unix connections as closed ones
	}
	hold, m, err := t.Dump(ctx, r, dir, options, taken.Output != nil, func(at time.Time) { taken.Time = at })
	if err != nil || with == nil {
		return hold, m, err
	}
	taken.Time, err = with.Copied(ctx)
	m.Instant = taken.Time.UTC()
	return hold, m, err
}
