package points

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"drover/internal/wait"
	"drover/worker/repository"
)

// A lock that a crash or an outage leaves at the target keeps the other hosts out until it is stale. This host may get no
// further point, and so make no round that would replace the lock. So it notes the lock first, and removes one that is
// left. Only the uploader's tasks do either, and they run one after the other.

// lastUnlockRetry is the longest pause between two tries to remove a lock.
const lastUnlockRetry = 10 * time.Second

// targetLock says where and under which name this host may have a lock. It is zero for none.
type targetLock struct{ target, holder string }

// lock is Repository.Lock for the target, with a note of the lock for as long as it may be there.
func (u *uploading) lock(ctx context.Context, holder string) (context.Context, func(), error) {
	if u.k.uploader.leftLock().holder != holder { // the key has changed
		u.k.uploader.removeLeftLock(ctx)
	}
	u.note(func(n *historyNotes) { n.Lock = cmp.Or(n.Lock, holder) })
	forget := func() {
		if !u.far.LeftLock() {
			u.k.uploader.forgetLock(holder)
		}
	}
	locked, unlock, err := u.far.Lock(ctx, holder)
	if err != nil {
		forget()
		return nil, nil, err
	}
	return locked, func() {
		unlock()
		forget()
	}, nil
}

func (u *uploader) leftLock() targetLock {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	return u.leftLockLocked()
}

func (u *uploader) leftLockLocked() targetLock {
	if n := u.k.history.notes; n.Offsite.Target != "" && n.Lock != "" {
		return targetLock{n.Offsite.Target, n.Lock}
	}
	return u.dropped
}

func (u *uploader) forgetLock(holder string) {
	u.k.history.note(func(n *historyNotes) {
		if n.Lock == holder {
			n.Lock = ""
		}
		if u.dropped.holder == holder {
			u.dropped = targetLock{}
		}
	})
}

// removeLeftLock tries once to remove a lock that this host has left, and reports whether none is left.
func (u *uploader) removeLeftLock(ctx context.Context) bool {
	left := u.leftLock()
	if left == (targetLock{}) {
		return true
	}
	store, err := repository.OpenStore(left.target, filepath.Base(u.k.dir), u.s.Credentials)
	if err != nil || repository.Open(store).RemoveLock(ctx, left.holder) != nil {
		return false
	}
	u.forgetLock(left.holder)
	return true
}

// keepRemovingLock tries to remove a lock that this host has left, until it is gone or stale, or wake has a token.
func (u *uploader) keepRemovingLock(ctx context.Context, wake <-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, repository.StaleAfter)
	defer cancel()
	for pause := time.Duration(0); ctx.Err() == nil && len(wake) == 0 && !u.removeLeftLock(ctx); {
		pause = wait.Backoff(pause, firstUploadRetry, lastUnlockRetry)
		wait.Sleep(ctx, pause)
	}
}

// cleanUpLocked starts a task that removes a lock which is left, unless the uploader has a task.
func (u *uploader) cleanUpLocked() {
	if u.stop != nil || u.leftLockLocked() == (targetLock{}) {
		return
	}
	u.startLocked(func(ctx context.Context) {
		if u.keepRemovingLock(ctx, nil); u.s.ctx.Err() != nil { // the next worker may have no note of it
			u.removeLeftLock(ctx)
		}
	})
}
