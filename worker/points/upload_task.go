package points

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

const (
	firstUploadRetry = time.Second
	lastUploadRetry  = time.Minute
	// A point that cannot be read right after its copy is sent again after a pause that grows: each try may be a whole copy.
	firstResend = 5 * time.Second
	lastResend  = 24 * time.Hour
	// settingsEvery is how often a bucket is asked whether it keeps old versions.
	settingsEvery = time.Hour
)

// uploading is the task that carries out one off-site order. Only its goroutine uses it.
type uploading struct {
	s     *Store
	k     *kept
	order workerapi.Offsite
	store *repository.Probed // opened anew for each round, because its credentials may have changed
	far   *repository.Repository

	settled  string              // the Dir of the staged point, once that needs no copy unless it is damaged there
	futile   repository.Snapshot // the last one that could not be read right after its copy
	pause    time.Duration       // before another is sent
	resendAt time.Time
	reading  time.Time // when the owed reading has begun
	asked    time.Time // when the bucket was last asked for its settings
}

// uploadAll makes a round whenever there is a new staged point, or none has come for a while, until ctx is done.
func (u *uploader) uploadAll(ctx context.Context, order workerapi.Offsite, wake <-chan struct{}) {
	task := &uploading{s: u.s, k: u.k, order: order, store: &repository.Probed{Probe: path.Join(probesDir, u.s.Host+".copy")}}
	task.far = repository.Open(task.store)
	task.far.CacheIndexes = true
	for task.await(ctx, wake) {
		for pause := time.Duration(0); ; {
			err := task.round(ctx)
			if err == nil || ctx.Err() != nil {
				break
			}
			if !errors.Is(err, repository.ErrLocked) || pause == lastUploadRetry {
				u.noteFailure(err)
			}
			pause = wait.Backoff(pause, firstUploadRetry, lastUploadRetry)
			wait.Sleep(ctx, min(pause, order.Every)/2+rand.N(min(pause, order.Every)/2)) // hosts that have met part
		}
	}
}

// await waits until a round is due, and reports whether the task goes on.
func (u *uploading) await(ctx context.Context, wake <-chan struct{}) bool {
	u.k.uploader.keepRemovingLock(ctx, wake)
	u.s.mu.Lock()
	rest := cmp.Or(u.k.uploader.rest, checkEvery)
	u.s.mu.Unlock()
	select {
	case <-wake:
	case <-time.After(rest):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (u *uploading) note(change func(*historyNotes)) { u.k.history.noteTarget(u.order.Target, change) }

// staged is the point that a round is about.
type staged struct {
	workerapi.Point
	snapshot repository.Snapshot // on this host
	ring     *atrest.Key
	wrapped  bool // a recovery key opens it
}

// round checks the target and copies the staged point. Once that can be read there, it applies the rule.
func (u *uploading) round(ctx context.Context) (err error) {
	s, k := u.s, u.k
	s.mu.Lock()
	p := staged{Point: k.uploader.staged, ring: k.uploader.ring}
	if k.uploader.resend {
		k.uploader.resend, u.settled, u.resendAt = false, "", time.Time{}
	}
	s.mu.Unlock()
	release, gone := k.history.pin(p.Dir)
	if gone != nil {
		return nil // the next one is about to be staged
	}
	defer release()
	if p.snapshot, err = k.history.snapshotOf(ctx, p.Dir); err != nil {
		return err
	}
	l, err := labelOf(p.snapshot)
	if err != nil {
		return err
	}
	p.wrapped = len(l.Wrapped) > 0
	if u.store.ObjectStore, err = repository.OpenStore(u.order.Target, filepath.Base(k.dir), s.Credentials); err != nil {
		return err
	}
	ctx, unlock, err := u.lock(ctx, s.writerName(p.snapshot.Key, l.Branch))
	if err != nil {
		return err
	}
	defer unlock()
	defer u.store.Close(ctx)
	if err := u.locked(ctx, p); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// locked is the part of a round that needs the target's lock.
func (u *uploading) locked(ctx context.Context, p staged) error {
	u.askSettings(ctx)
	failed := u.probe(ctx, p, probeSample)
	all, err := u.list(ctx, p)
	if err != nil {
		return err
	}
	sends := u.lacks(all, p)
	if sends { // also after a failed probe: the point may turn out to be good
		if all, err = u.send(ctx, all, p); err != nil {
			return err
		}
	}
	if failed != nil {
		return failed
	}
	u.settled = p.Dir
	if there, listed := listedIn(all, p.snapshot); listed && intact(there) {
		u.arrived(all, p, sends)
		if err := tidyOffsite(ctx, u.far, all, p.Point, p.ring, u.order.Keep); err != nil {
			return errs.Wrap(err, "remove the points that the rule no longer keeps")
		}
	}
	if err := u.scrub(ctx, p); err != nil {
		return errs.Wrap(err, checkFailed)
	}
	if all, err = u.list(ctx, p); err != nil {
		return err
	}
	u.note((*historyNotes).succeeded)
	if u.lacks(all, p) { // the reading has found it damaged
		u.again()
	}
	return nil
}

func (u *uploading) again() {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	u.k.uploader.again()
}

func (u *uploading) askSettings(ctx context.Context) {
	if time.Since(u.asked) >= settingsEvery {
		keeps := repository.KeepsVersions(ctx, u.store.ObjectStore)
		u.asked = time.Now()
		u.note(func(n *historyNotes) { n.Offsite.KeepsVersions = keeps })
	}
}

func (u *uploading) probe(ctx context.Context, p staged, sample int) error {
	found, err := u.far.Probe(ctx, p.ring, sample)
	if found != nil {
		u.s.warn("off-site objects cannot be read, and no new point uses them", "dir", u.k.dir, "error", found)
	}
	return errs.Wrap(err, checkFailed)
}

// list returns the points at the target, and notes their state.
func (u *uploading) list(ctx context.Context, p staged) ([]repository.Snapshot, error) {
	all, err := u.far.Snapshots(ctx)
	if err != nil {
		return nil, err
	}
	opened, _ := openedBy(p.ring, p.Workload, all)
	gone := u.settled == p.Dir && !slices.ContainsFunc(opened, func(q workerapi.Point) bool {
		return q.Time.IsZero() || q.Branch.Equal(p.Branch) && compare(q, p.Point) >= 0
	})
	u.note(func(n *historyNotes) {
		if n.found(all, p.Point, p.ring); gone {
			n.Offsite.Damage = offsitePoint(p.Workload, p.snapshot).Dir + ": it has gone from the store"
		}
	})
	return all, nil
}

func listedIn(all []repository.Snapshot, s repository.Snapshot) (_ repository.Snapshot, listed bool) {
	if i := slices.IndexFunc(all, func(t repository.Snapshot) bool { return t.Key == s.Key && t.Name == s.Name }); i >= 0 {
		return all[i], true
	}
	return s, false
}

func intact(s repository.Snapshot) bool { return s.Err == nil && !s.Suspect }

// lacks reports whether the staged point is to be sent. One that has been there and is gone does not come back unasked: the
// rule of a host with later points has removed it, or a person who has given the target up.
func (u *uploading) lacks(all []repository.Snapshot, p staged) bool {
	there, listed := listedIn(all, p.snapshot)
	return listed && !intact(there) || !listed && u.settled != p.Dir
}

// send copies the staged point, sees that it can be read there, and returns the points there.
func (u *uploading) send(ctx context.Context, all []repository.Snapshot, p staged) ([]repository.Snapshot, error) {
	unreadable := errs.New(errs.Failed, "%s does not hand out what was just copied there", u.far).
		WithNext("see that nothing archives its new objects or denies reading them; then: drover points verify %s --offsite", p.Workload)
	if last, listed := listedIn(all, u.futile); listed && !intact(last) && time.Now().Before(u.resendAt) {
		return nil, unreadable
	}
	err := u.far.Copy(ctx, p.ring.For(p.snapshot.Key), u.k.history.repo, p.snapshot, func(done int64) {
		u.s.mu.Lock()
		defer u.s.mu.Unlock()
		u.k.history.notes.Offsite.Sending = workerapi.Copied{Done: done, Total: p.snapshot.Size}
	})
	if errors.Is(err, repository.ErrDamaged) { // its packs are marked, so the next point is stored anew
		u.k.uploader.unstage(p.Point)
	}
	if err == nil {
		err = u.probe(ctx, p, 0)
	}
	if err == nil {
		all, err = u.list(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	if there, listed := listedIn(all, p.snapshot); !listed || !intact(there) {
		u.futile, u.pause = p.snapshot, wait.Backoff(2*u.pause, firstResend, lastResend)
		u.resendAt = time.Now().Add(u.pause)
		return nil, unreadable
	}
	u.futile, u.pause = repository.Snapshot{}, 0
	return all, nil
}

// arrived notes that the staged point can be read at the target. The host that has sent it reads the objects whose turn has
// come since the point before it.
func (u *uploading) arrived(all []repository.Snapshot, p staged, sent bool) {
	opened, _ := openedBy(p.ring, p.Workload, all)
	before := leadingTo(opened, p.Point)
	u.note(func(n *historyNotes) {
		n.Offsite.Newest, n.Offsite.Epoch, n.Offsite.NoRecoveryKey, n.Offsite.Sending = p.Time, p.Epoch, !p.wrapped, workerapi.Copied{}
		if sent && len(before) > 0 {
			n.owe(before[len(before)-1].Time)
		}
	})
}

// scrub does the reading that is owed. A long one goes on in the next round, so that it does not hold up new points.
func (u *uploading) scrub(ctx context.Context, p staged) error {
	u.s.mu.Lock()
	from := u.k.history.notes.ReadFrom
	u.s.mu.Unlock()
	if from.IsZero() {
		u.reading = time.Time{}
		return nil
	}
	u.reading = cmp.Or(u.reading, time.Now())
	done, err := u.far.Scrub(ctx, repository.Scrubbing{
		From: from, To: p.Time, Period: scrubPeriod, Key: p.ring, Since: u.reading, Until: time.Now().Add(max(time.Minute, u.order.Every/2)),
	})
	if err != nil {
		return err
	}
	if !done {
		u.again()
		return nil
	}
	u.reading = time.Time{}
	u.note(func(n *historyNotes) {
		if n.ReadFrom.Equal(from) {
			n.ReadFrom = time.Time{}
		}
	})
	return nil
}
