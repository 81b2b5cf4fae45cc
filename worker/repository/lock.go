package repository

import (
	"context"
	"errors"
	"path"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
)

// A writer puts its lock, and goes on if it then lists no other. A lock that has not been renewed for StaleAfter, by the
// store's own clock, belongs to a dead host. A writer stops at half that time without a renewal.
const (
	locksDir   = "locks"
	renewEvery = 30 * time.Second
	StaleAfter = 5 * time.Minute
)

// ErrLocked means that another host is writing to the repository.
var ErrLocked = errors.New("another host is writing there")

// Lock makes holder the only writer of a store that hosts share, until unlock is called. The writer must use the
// returned context, which ends if the lock cannot be kept.
func (r *Repository) Lock(ctx context.Context, holder string) (locked context.Context, unlock func(), err error) {
	mine := path.Join(locksDir, holder)
	remove := func() {
		r.leftLock.Store(r.RemoveLock(ctx, holder) != nil)
	}
	renewed := wallClock()
	if err := r.store.Put(ctx, mine, []byte(holder)); err != nil {
		remove() // only the answer may be lost
		return nil, nil, err
	}
	if err := r.alone(ctx, mine); err != nil {
		remove()
		return nil, nil, err
	}
	locked, lose := context.WithCancelCause(ctx)
	lost := errs.New(errs.Unavailable, "the lock on %s could not be renewed", r)
	expiry := time.AfterFunc(StaleAfter/2-time.Since(renewed), func() { lose(lost) })
	done := make(chan struct{})
	go func() {
		defer close(done)
		for wait.Sleep(locked, renewEvery) {
			now := wallClock()
			if now.Sub(renewed) > StaleAfter/2 { // the host was suspended
				lose(lost)
			} else if r.store.Put(locked, mine, []byte(holder)) == nil {
				renewed = now
				expiry.Reset(StaleAfter/2 - time.Since(now))
			}
		}
	}()
	return locked, func() {
		lose(nil)
		<-done
		expiry.Stop()
		remove()
	}, nil
}

// RemoveLock removes the lock of a holder that no longer writes, even if ctx has ended.
func (r *Repository) RemoveLock(ctx context.Context, holder string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	return r.store.Delete(ctx, path.Join(locksDir, holder))
}

// LeftLock reports whether the last unlock, or the last Lock that failed, could not remove its lock.
func (r *Repository) LeftLock() bool { return r.leftLock.Load() }

// wallClock returns a time whose differences include a suspension.
func wallClock() time.Time { return time.Now().Round(0) }

func (r *Repository) alone(ctx context.Context, mine string) error {
	all, err := r.store.List(ctx, locksDir)
	if err != nil {
		return err
	}
	var own Object
	for _, o := range all {
		if o.Name == mine {
			own = o
		}
	}
	if own.Name == "" {
		return errs.New(errs.Refused, "%s does not list what was just written to it", r).WithNext("use a store with consistent lists")
	}
	for _, o := range all {
		if o.Name != mine && own.Written.Sub(o.Written) < StaleAfter {
			return errs.New(errs.Conflict, "%s is locked by %s: %w", r, path.Base(o.Name), ErrLocked).
				WithNext("it is tried again by itself; the lock of a dead host expires after %s", StaleAfter)
		}
	}
	return nil
}
