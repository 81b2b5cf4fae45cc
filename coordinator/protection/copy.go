package protection

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/moves"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// CopyPoint tells the host of a restore point to send it to another host. The sender keeps its copy.
func (pr *Protector) CopyPoint(ctx context.Context, w record.Workload, p api.Point, to string) error {
	from, err := pr.node.Host(p.Host)
	if err != nil {
		return err
	}
	target, err := pr.node.Host(to)
	if err != nil {
		return err
	}
	host, err := pr.permitPoints(from, w.Name, w.Epoch, workerapi.Peer{Host: target.Name, Address: target.Address}, pki.MovedPoints, moveWithin)
	if err != nil {
		return err
	}
	return pr.fleet.Worker(from).MovePoints(ctx, w.Name, workerapi.PointsMove{Epoch: w.Epoch, To: host, Key: &w.PointsKey, Copy: true, Only: p.Time})
}

// BeforeMove plans to copy a workload's newest point away from the target of its move, if only that host has points.
// The copy may take half of the move's time. The move also goes on if it fails, as it does where no host is fit: it may
// be the way off a failing host.
func (pr *Protector) BeforeMove(m record.Migration) moves.Prelude {
	w, err := pr.node.Workload(m.Workload)
	if err != nil || w.Protection == nil {
		return moves.Prelude{}
	}
	deputy := pr.View(time.Now()).Deputy(w.Name, m.Target)
	if deputy == "" {
		return moves.Prelude{}
	}
	why := reason.New(reason.WaitsForPoints, "only %s has restore points of %s: the newest is copied to %s first", m.Target, w.Name, deputy)
	why.Since = time.Now().UTC()
	return moves.Prelude{Why: why, Run: func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, time.Until(m.Deadline)/2)
		defer cancel()
		var err error
		for range maxFailures { // a newer point may just have replaced the chosen one
			if err = pr.copyNewest(ctx, w, m.Target, deputy); err == nil {
				return
			}
		}
		pr.node.Log.Warn("a workload moves to the only host with its restore points", "workload", w.Name, "host", m.Target, "error", err)
	}}
}

// copyNewest copies the newest intact point that one host has of a workload to another.
func (pr *Protector) copyNewest(ctx context.Context, w record.Workload, from, to string) error {
	all, err := pr.PointsOn(ctx, from, []record.Workload{w})
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(p api.Point) bool { return p.Damage != "" || p.Apart })
	if len(all) == 0 {
		return errs.New(errs.NotFound, "%s has no whole restore point of %s", from, w.Name)
	}
	return pr.CopyPoint(ctx, w, slices.MaxFunc(all, func(a, b api.Point) int { return a.Compare(b.Point) }), to)
}
