package recovery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// waitsForSetLocked returns why w's failover has to wait for another member of its set, or the zero Reason. auto lists
// the workloads with a lease, and due those that could be recovered now.
func (rc *Recovery) waitsForSetLocked(w record.Workload, auto []record.Workload, due map[string]bool, now time.Time) reason.Reason {
	if w.SetName() == "" {
		return reason.Reason{}
	}
	hostFails := w.Life != record.Lost || rc.fleet.Silent(w.Owner, now)
	for _, other := range auto {
		if !w.InSetWith(other) || due[other.Name] {
			continue
		}
		if other.Life == record.Starting || other.Owner == w.Owner && (rc.leases.progress[other.Name] != nil || hostFails && !other.Ended()) {
			return reason.New(reason.FailoverBlocked, "%s is recovered with %s of its set, which cannot be yet", w.Name, other.Name).
				WithCommand("drover show %s", other.Name)
		}
	}
	return reason.Reason{}
}

// bySet groups the casualties that are recovered together.
func bySet(all []casualty) (groups [][]casualty) {
	for _, w := range all {
		if i := slices.IndexFunc(groups, func(g []casualty) bool { return g[0].InSetWith(w.Workload) && g[0].Owner == w.Owner }); i >= 0 {
			groups[i] = append(groups[i], w)
		} else {
			groups = append(groups, []casualty{w})
		}
	}
	return groups
}

// attemptFailovers tries once to recover a group of bySet, and notes what came of it.
func (rc *Recovery) attemptFailovers(ctx context.Context, group []casualty) {
	var rest []casualty
	var err error
	for _, w := range group {
		err = cmp.Or(err, rc.guarantors.expire(ctx, w))
	}
	if err != nil {
		for _, w := range group {
			rc.noteAttempt(ctx, w, err)
		}
		return
	}
	for _, w := range group {
		if handled, failed := rc.withoutPoint(ctx, w); handled {
			rc.noteAttempt(ctx, w, failed)
			err = cmp.Or(err, errs.Wrap(failed, "%s of its set", w.Name))
		} else {
			rest = append(rest, w)
		}
	}
	if err == nil && len(rest) > 0 {
		err = rc.failOver(ctx, rest)
	}
	for _, w := range rest {
		rc.noteAttempt(ctx, w, err)
	}
}

// finalOf returns the state in which a workload is recovered: the one that its host has reported last.
func (rc *Recovery) finalOf(w casualty) migration.FinalState {
	if left, _ := rc.fleet.Status(w.Owner, w.Name); left.State == workload.Stopped {
		return migration.Stopped
	}
	return migration.Running
}

// failOver records the verdict for the members of a set, and has them restored from their newest points. They go where
// another member lives, if one does. A failed start on a point's files is no error, but counts as a crash.
func (rc *Recovery) failOver(ctx context.Context, group []casualty) error {
	first := group[0]
	done, err := rc.awaitTurn(ctx, first.Name)
	if err != nil {
		return err
	}
	defer done()
	o := api.RecoverOptions{FilesOnly: true}
	off := ""
	for _, w := range group {
		release, err := rc.lifecycle.Starting(w.Name)
		if err != nil {
			return err
		}
		defer release()
		o.FilesOnly = o.FilesOnly && w.unrestorable != ""
		if w.expiry != nil {
			off = first.Owner
		}
	}
	o.To = rc.hostOfSet(first.Workload, off)
	point, err := rc.failoverPoint(ctx, first, o.To)
	if err != nil {
		return err
	}
	point, leave, err := rc.placeCasualties(ctx, group, point, o.To)
	if err != nil {
		return err
	}
	defer leave()
	o.To = cmp.Or(o.To, point.Host)
	var all []member
	for i, w := range group {
		if i > 0 {
			point, err = rc.failoverPoint(ctx, w, o.To)
		}
		if err == nil && w.expiry != nil {
			err = rc.addressSilent(ctx, w.Workload, o.To)
		}
		if err != nil {
			return err
		}
		all = append(all, member{Workload: w.Workload, point: point, expiry: w.expiry, final: rc.finalOf(w), unrestorable: w.unrestorable})
	}
	_, err = rc.restoreSet(ctx, all, o)
	return adviseFilesOnly(err, first.Name, api.RecoverOptions{})
}
