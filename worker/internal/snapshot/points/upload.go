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

// uploader is the state of a workload's off-site copy. Store.mu guards it.
type uploader struct {
	order   *workerapi.Offsite // nil if there is none
	ring    *atrest.Key
	staged  workerapi.Point     // the last one; it stays, so that the next costs only its changes
	first   workerapi.Point     // that has come with the order or its key; an earlier one is not staged
	wrapped recoverykey.Wrapped // of the last offer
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

// noteOffer takes over the off-site order of a point that has arrived.
func (s *Store) noteOffer(k *kept, o offer, p workerapi.Point, ring *atrest.Key) {
	if o.Offsite != nil && o.Offsite.Check() != nil {
		o.Offsite = nil
	}
	s.mu.Lock()
	u := &k.history.far
	k.history.fed = true
	if u.ring.ID() != ring.ID() || !bytes.Equal(u.wrapped, o.Wrapped) && o.Offsite != nil && k.history.notes.Offsite.NoRecoveryKey {
		u.staged, u.first = workerapi.Point{}, p // it goes at once
	}
	if u.ring, u.wrapped = ring, o.Wrapped; !u.order.Same(o.Offsite) {
		s.orderLocked(k, o.Offsite)
		u.first = p
	}
	s.mu.Unlock()
	s.noteHistory(k, func(n *historyNotes) {
		if o.Offsite == nil {
			n.Offsite, n.ReadFrom = workerapi.OffsiteStatus{}, time.Time{}
		} else if n.Offsite.Target != o.Offsite.Target {
			n.Offsite, n.ReadFrom = workerapi.OffsiteStatus{Target: o.Offsite.Target}, time.Time{}
		}
	})
}

// orderLocked replaces the task that copies a workload's points by one for another order, or by none for nil.
func (s *Store) orderLocked(k *kept, order *workerapi.Offsite) {
	u := &k.history.far
	if u.stop != nil {
		u.stop()
	}
	u.order, u.staged, u.stop, k.asked = order, workerapi.Point{}, nil, workerapi.Point{}
	if order == nil || s.ctx.Err() != nil {
		return
	}
	ctx, stop := context.WithCancel(s.ctx)
	before, ended, wake := u.ended, make(chan struct{}), make(chan struct{}, 1)
	u.stop, u.ended, u.wake = stop, ended, wake
	s.tasks.Go(func() {
		defer close(ended)
		if before != nil {
			<-before
		}
		s.uploadAll(ctx, k, *order, wake)
	})
}

// endHistory stops all work on a workload's older points, which are about to be removed. Off-site points stay.
func (s *Store) endHistory(ctx context.Context, k *kept) (done func(), err error) {
	s.mu.Lock()
	s.orderLocked(k, nil)
	ended := k.history.far.ended
	s.mu.Unlock()
	if ended != nil {
		<-ended
	}
	if done, err = k.history.write(ctx); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k.history.fed, k.history.notes = false, historyNotes{}
	return done, nil
}

// stage hands a point that has been saved to the uploader, or notes why it could not be saved.
func (s *Store) stage(k *kept, p workerapi.Point, failed error) {
	if _, packed := packedIn(p.Dir); failed == nil && !packed {
		failed = errs.New(errs.Refused, "its restore points are not encrypted").WithNext("upgrade all coordinators")
	}
	if failed != nil {
		s.noteFailure(k, errs.Wrap(failed, "prepare the copy"))
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if u := &k.history.far; u.order != nil {
		u.staged = p
		u.again()
	}
}

// again has the staged point copied, unless it is intact at the target.
func (u *uploader) again() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

func (s *Store) noteFailure(k *kept, err error) {
	err = errs.Bounded(err)
	s.noteHistory(k, func(n *historyNotes) {
		if n.Offsite.Error == "" {
			s.warn("a restore point is not copied off-site, or not checked there; it is tried again", "dir", k.dir, "target", n.Offsite.Target, "error", err)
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

func (s *Store) unstage(k *kept, p workerapi.Point) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.history.far.staged.Dir == p.Dir {
		k.history.far.staged = workerapi.Point{}
	}
}
