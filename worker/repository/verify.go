package repository

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
)

// Verify reads every object of the keys in a ring once, and marks what is damaged, so that Snapshots reports it. It also
// authenticates each snapshot, and finds each of its blocks. progress is told how many bytes have been read. A writer may
// be at work.
func (r *Repository) Verify(ctx context.Context, ring *atrest.Key, progress func(done, total int64)) error {
	keys, err := r.list(ctx, "")
	if err != nil {
		return err
	}
	maps.DeleteFunc(keys, func(id string, _ *listing) bool { return ring.For(id) == nil })
	var done, total int64
	for _, l := range keys {
		for _, o := range l.all() {
			total += o.Size
		}
	}
	for id, l := range keys {
		for _, o := range l.all() {
			if err := r.examine(ctx, o, l.damaged[o.Name], ring.For(id), time.Time{}); err != nil {
				return err
			}
			done += o.Size
			progress(done, total)
		}
	}
	return nil
}

// Scrubbing says which objects Scrub reads. Each has one turn in every Period, which follows from its name, so the callers
// need to share no state.
type Scrubbing struct {
	From, To time.Time // between which the turns lie
	Period   time.Duration
	// Key, with the keys that it has replaced, authenticates the snapshots. It may be nil.
	Key *atrest.Key
	// Since skips the packs that were found whole after it, and after Until no more is read. Either may be zero.
	Since, Until time.Time
}

// Scrub checks and marks the objects whose turn it is, and reports whether it has read them all.
func (r *Repository) Scrub(ctx context.Context, how Scrubbing) (done bool, err error) {
	keys, err := r.list(ctx, "")
	if err != nil {
		return false, err
	}
	period := int64(how.Period)
	for id, l := range keys {
		for _, o := range l.all() {
			drawn := sha256.Sum256([]byte(o.Name))
			phase := int64(binary.BigEndian.Uint64(drawn[:]) % uint64(period))
			if (how.From.UnixNano()+phase)/period >= (how.To.UnixNano()+phase)/period {
				continue
			}
			if !how.Until.IsZero() && !IsSnapshot(o.Name) && time.Now().After(how.Until) { // only packs are skipped the next time
				return false, nil
			}
			if err := r.examine(ctx, o, l.damaged[o.Name], how.Key.For(id), how.Since); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// all returns the packs, and then the snapshots.
func (l *listing) all() (all []Object) {
	for _, versions := range l.packs {
		all = append(all, versions...)
	}
	return append(all, l.points...)
}

// examine reads an object, and updates its mark. Damage is no error, nor is an object that has gone. with may be nil,
// and since is as in Checking.
func (r *Repository) examine(ctx context.Context, o Object, marked bool, with *atrest.Key, since time.Time) error {
	if !IsSnapshot(o.Name) {
		return errs.Except(r.checkPack(ctx, o, marked, Checking{MustMark: true, Since: since}), fs.ErrNotExist, ErrDamaged)
	}
	s, err := r.header(ctx, o)
	if err == nil && s.Err == nil { // else every list shows it
		err = r.checkList(ctx, s, with)
	}
	switch {
	case err == nil && marked && with != nil: // somebody has put it back
		return r.store.Delete(ctx, markOf(o.Name))
	case errors.Is(err, fs.ErrNotExist), errs.KindOf(err) == errs.NotFound:
		return nil
	case !errors.Is(err, ErrDamaged):
		return err
	}
	mark := markFor(err)
	keys, err := r.list(ctx, s.Key)
	if err != nil || !slices.Contains(keys[s.Key].points, o) { // it has been replaced or removed meanwhile
		return err
	}
	if keys[s.Key].hasUnreadable(s) { // the pack's mark says it, for as long as it is true
		return nil
	}
	return r.store.Put(ctx, markOf(o.Name), mark)
}

// checkList reads a snapshot's object. With the key it sees that each block has a place.
func (r *Repository) checkList(ctx context.Context, s Snapshot, with *atrest.Key) error {
	if with == nil {
		_, _, err := r.sealedBody(ctx, s)
		return err
	}
	b, f, err := r.open(ctx, with, s)
	if err != nil {
		return err
	}
	return b.each(ctx, everyEntry, func(block ref) error { return f.locate(ctx, &want{id: block.id, number: block.number}) })
}
