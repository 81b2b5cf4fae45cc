package points

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// The first point of each off-site interval is staged: it is packed here, and copied from there in the background. So a
// slow link or an outage never holds up a side. Every storing host does this. They choose the same points, as do the
// members of a set, and whoever comes second finds the point there. upload_task.go does the copying.

// uploader copies a workload's points to its off-site target. Store.mu guards its fields.
type uploader struct {
	s *Store
	k *kept

	order   *workerapi.Offsite // the target, interval and retention rule; nil if nothing goes off-site
	ring    *atrest.Key
	staged  workerapi.Point     // the point last chosen for copying; it is kept, so that the next costs only its changes
	first   workerapi.Point     // the first point since the order or the key changed; earlier ones are not staged
	wrapped recoverykey.Wrapped // the workload's key, encrypted for the recovery key, from the last offer
	dropped targetLock          // a lock that was left when its note was removed with the points
	stop    context.CancelFunc
	ended   chan struct{} // closed when the last task has ended; nil before the first
	wake    chan struct{}
	resend  bool          // a person has asked for a check, so a staged point that cannot be read there goes again at once
	rest    time.Duration // replaces checkEvery in tests
}

// wants reports whether a new point is to be staged.
func (u *uploader) wants(p workerapi.Point) bool {
	period := func(p workerapi.Point) int64 { return p.Time.UnixNano() / int64(u.order.Every) }
	return u.order != nil && compare(p, u.first) >= 0 && (u.staged.Dir == "" || u.staged.Epoch != p.Epoch || period(u.staged) != period(p))
}

// noteOffer adopts the off-site settings and the key that came with a new point.
func (u *uploader) noteOffer(o offer, p workerapi.Point, ring *atrest.Key) {
	if o.Offsite != nil && o.Offsite.Check() != nil {
		o.Offsite = nil
	}
	u.s.mu.Lock()
	u.k.history.fed = true
	if u.ring.ID() != ring.ID() || !bytes.Equal(u.wrapped, o.Wrapped) && o.Offsite != nil && u.k.history.notes.Offsite.NoRecoveryKey {
		u.staged, u.first = workerapi.Point{}, p // it goes at once
	}
	if u.ring, u.wrapped = ring, o.Wrapped; !u.order.Same(o.Offsite) {
		u.orderLocked(o.Offsite)
		u.first = p
	}
	u.s.mu.Unlock()
	u.k.history.note(func(n *historyNotes) {
		if o.Offsite == nil {
			n.Offsite, n.ReadFrom = workerapi.OffsiteStatus{}, time.Time{}
		} else if n.Offsite.Target != o.Offsite.Target {
			n.Offsite, n.ReadFrom = workerapi.OffsiteStatus{Target: o.Offsite.Target}, time.Time{}
		}
	})
}

// orderLocked replaces the task that copies a workload's points by one for another order, or by none for nil.
func (u *uploader) orderLocked(order *workerapi.Offsite) {
	if u.stop != nil {
		u.stop()
	}
	u.order, u.staged, u.stop, u.k.asked = order, workerapi.Point{}, nil, workerapi.Point{}
	if order == nil {
		return
	}
	if u.dropped.target != order.Target { // no host writes there any more
		u.dropped = targetLock{}
	}
	wake := make(chan struct{}, 1)
	u.wake = wake
	u.startLocked(func(ctx context.Context) { u.uploadAll(ctx, *order, wake) })
}

// startLocked starts a task, which runs once the one before it has ended.
func (u *uploader) startLocked(task func(context.Context)) {
	if u.s.ctx.Err() != nil {
		return
	}
	ctx, stop := context.WithCancel(u.s.ctx)
	before, ended := u.ended, make(chan struct{})
	u.stop, u.ended = stop, ended
	u.s.tasks.Go(func() {
		defer close(ended)
		if before != nil {
			<-before
		}
		task(ctx)
	})
}

// shutDown stops all work on a workload's older points, which are about to be removed. Off-site points stay.
func (h *history) shutDown(ctx context.Context) (done func(), err error) {
	s := h.s
	s.mu.Lock()
	h.k.uploader.orderLocked(nil)
	ended := h.k.uploader.ended
	s.mu.Unlock()
	if ended != nil {
		<-ended
	}
	done, err = h.write(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		h.k.uploader.dropped = h.k.uploader.leftLockLocked()
		h.fed, h.notes = false, historyNotes{}
	}
	h.k.uploader.cleanUpLocked()
	return done, err
}

// stage hands a point that has been saved to the uploader, or notes why it could not be saved.
func (u *uploader) stage(p workerapi.Point, failed error) {
	if _, packed := packedIn(p.Dir); failed == nil && !packed {
		failed = errs.New(errs.Refused, "its restore points are not encrypted")
	}
	if failed != nil {
		u.noteFailure(errs.Wrap(failed, "prepare the copy"))
		return
	}
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	if u.order != nil {
		u.staged = p
		u.again()
	}
}

// again wakes the upload task, which copies the staged point unless it is intact at the target.
func (u *uploader) again() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

func (u *uploader) noteFailure(err error) {
	err = errs.Bounded(err)
	u.k.history.note(func(n *historyNotes) {
		if n.Offsite.Error == "" {
			u.s.warn("a restore point is not copied off-site, or not checked there; it is tried again", "dir", u.k.dir, "target", n.Offsite.Target, "error", err)
		}
		n.Offsite.Error, n.Offsite.Next, n.Offsite.Sending = err.Error(), errs.NextOf(err), workerapi.Copied{}
	})
}

// writerName returns this host's name in a lock. Another cluster may write there too, and have a host of the same name.
func (s *Store) writerName(key string, branch time.Time) string {
	if branch.IsZero() {
		return s.Host + "-" + key
	}
	return fmt.Sprintf("%s-%s-%d", s.Host, key, branch.UnixNano())
}

func (u *uploader) unstage(p workerapi.Point) {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	if u.staged.Dir == p.Dir {
		u.staged = workerapi.Point{}
	}
}
