package points

import (
	"context"
	"path"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

// An off-site point counts only while it can be read. Each round of the uploader probes a sample of the objects, and reads
// those whose turn it is in the month. A reading that fails stays owed, in the notes, and no round succeeds without it.

const (
	// checkEvery is the longest time between two rounds.
	checkEvery = 15 * time.Minute
	// probeSample is how many objects a round probes in rotation. A provider charges for each request.
	probeSample = 32
	// scrubPeriod is the time in which every off-site object is read once.
	scrubPeriod = 30 * 24 * time.Hour

	probesDir = "probes"
	// checkFailed begins the error of a check.
	checkFailed = "check the off-site points"
)

// readAll is a historyNotes.ReadFrom since which every object has had its turn.
var readAll = time.Unix(1, 0).UTC()

// owe notes that the objects whose turn has come since an instant are still to be read.
func (n *historyNotes) owe(from time.Time) {
	if n.ReadFrom.IsZero() || from.Before(n.ReadFrom) {
		n.ReadFrom = from
	}
}

// succeeded ends the report of a failure, unless a reading is still owed.
func (n *historyNotes) succeeded() {
	if n.ReadFrom.IsZero() {
		n.Offsite.Error, n.Offsite.Next, n.Offsite.Unchecked = "", "", false
	}
}

// found notes the state of the points at the target. If the one that the notes call the newest cannot be read, the last
// one before it that can takes its place. own is any point of this host's branch.
func (n *historyNotes) found(all []repository.Snapshot, own workerapi.Point, ring *atrest.Key) {
	n.Offsite.Damage = damageAmong(all, own, ring)
	opened, _ := openedBy(ring, own.Workload, all)
	opened = slices.DeleteFunc(opened, func(p workerapi.Point) bool { return p.Damage != "" })
	if slices.ContainsFunc(opened, func(p workerapi.Point) bool { return p.Epoch == n.Offsite.Epoch && p.Time.Equal(n.Offsite.Newest) }) {
		return
	}
	before := leadingTo(opened, workerapi.Point{Epoch: n.Offsite.Epoch, Time: n.Offsite.Newest, Branch: own.Branch})
	if n.Offsite.Epoch, n.Offsite.Newest = 0, (time.Time{}); len(before) > 0 {
		n.Offsite.Epoch, n.Offsite.Newest = before[len(before)-1].Epoch, before[len(before)-1].Time
	}
}

// noteTarget changes the notes, unless they are about another target by now.
func (h *history) noteTarget(target string, change func(*historyNotes)) {
	h.note(func(n *historyNotes) {
		if n.Offsite.Target == target {
			change(n)
		}
	})
}

// VerifyOffsite implements a call of workerapi.Calls. If this host has copied points there, it reports what is damaged and copies
// its last point again if that is. It reports a failure until it has read everything, which it goes on trying.
func (s *Store) VerifyOffsite(ctx context.Context, name string, at workerapi.PointRef, progress func(workerapi.Copied) error) error {
	ring, err := atrest.NewKey(at.Key)
	if err != nil {
		return err
	}
	all, err := s.readOffsite(ctx, name, at.Target, ring, progress)
	s.mu.Lock()
	k := s.all[name]
	var own workerapi.Point
	if k != nil {
		if own = k.uploader.staged; own.Dir == "" && len(k.points()) > 0 {
			own = k.points()[0]
		}
	}
	s.mu.Unlock()
	if own.Dir != "" && ctx.Err() == nil {
		k.history.noteTarget(at.Target, func(n *historyNotes) {
			if err != nil {
				failed := errs.Bounded(errs.Wrap(err, checkFailed))
				n.Offsite.Error, n.Offsite.Next, n.Offsite.Unchecked = failed.Error(), errs.NextOf(failed), true
				n.owe(readAll)
				return
			}
			n.Offsite.Epoch, n.Offsite.Newest, n.ReadFrom = own.Epoch, own.Time, time.Time{}
			if n.found(all, own, ring); n.Offsite.Unchecked {
				n.succeeded()
			}
		})
		s.mu.Lock()
		if u := &k.uploader; u.staged.Dir != "" && u.order.Target == at.Target {
			u.resend = true
			u.again()
		}
		s.mu.Unlock()
	}
	return errs.Wrap(err, "verify the restore points of %s at %s", name, at.Target)
}

// readOffsite reads all that a workload has at a target, and returns the points there.
func (s *Store) readOffsite(ctx context.Context, name, target string, ring *atrest.Key, progress func(workerapi.Copied) error) ([]repository.Snapshot, error) {
	store, err := repository.OpenStore(target, name, s.Credentials)
	if err != nil {
		return nil, err
	}
	probed := &repository.Probed{ObjectStore: store, Probe: path.Join(probesDir, s.Host+".verify")}
	defer probed.Close(ctx)
	far := repository.Open(probed)
	far.CacheIndexes = true
	err = far.Verify(ctx, ring, func(done, total int64) {
		_ = progress(workerapi.Copied{Done: done, Total: total}) // a caller that has gone ends ctx
	})
	if err != nil {
		return nil, err
	}
	return far.Snapshots(ctx)
}
