package repository

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"drover/internal/crypto/atrest"
)

// Checking says how a snapshot is checked.
type Checking struct {
	// Key lets a snapshot pass that uses no block of the damage in its packs. It may be nil.
	Key *atrest.Key
	// Since skips the packs that were found whole after it. The zero time skips none.
	Since time.Time
	// MustMark fails with the store's error, and not with ErrDamaged, if a damaged pack cannot be marked.
	MustMark bool
	// Pace is told the bytes of each read, and may wait. It may be nil.
	Pace func(ctx context.Context, bytes int64) error
}

// Check reads all that a snapshot needs. It fails with ErrDamaged if the snapshot may not be restorable.
func (r *Repository) Check(ctx context.Context, s Snapshot, how Checking) (err error) {
	if _, _, err := r.sealedBody(ctx, s); err != nil {
		return err
	}
	for range 3 { // a prune may replace a pack
		if err = r.checkPacks(ctx, s, how); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = damaged(r.name(s.Object()), "%v", err)
	}
	if !errors.Is(err, ErrDamaged) || how.Key.For(s.Key) == nil {
		return err
	}
	all, err := r.Read(ctx, how.Key.For(s.Key), s)
	if err != nil {
		return err
	}
	return all.Walk(ctx, Query{Content: true}, discard{})
}

type discard struct{}

func (discard) Entry(*Entry) error       { return nil }
func (discard) Data(int64, []byte) error { return nil }

// checkPacks reads on after a damaged pack, so that all of them are marked.
func (r *Repository) checkPacks(ctx context.Context, s Snapshot, how Checking) (damage error) {
	keys, err := r.list(ctx, s.Key)
	if err != nil {
		return err
	}
	l := keys[s.Key]
	for _, id := range s.Packs {
		if len(l.packs[id]) == 0 {
			return fmt.Errorf("pack %s: %w", id, fs.ErrNotExist)
		}
		for _, o := range l.packs[id] {
			if err := r.checkPack(ctx, o, l.damaged[o.Name], how); errors.Is(err, ErrDamaged) {
				damage = err
			} else if err != nil {
				return err
			}
		}
	}
	return damage
}

// checkPack compares a pack with its name, and updates its mark.
func (r *Repository) checkPack(ctx context.Context, o Object, marked bool, how Checking) error {
	r.mu.Lock()
	last := r.checked[o.Name]
	r.mu.Unlock()
	if !marked && !how.Since.IsZero() && last.After(how.Since) {
		return nil
	}
	if how.Pace != nil {
		if err := how.Pace(ctx, o.Size); err != nil {
			return err
		}
	}
	data, err := r.get(ctx, o.Name, 0, min(o.Size, MostPack))
	if err == nil && !whole(o.Name, data) {
		err = damaged(r.name(o.Name), "it is not what was written")
	}
	switch {
	case errors.Is(err, ErrDamaged) && !marked:
		if failed := r.store.Put(ctx, markOf(o.Name), markFor(err)); failed != nil && how.MustMark {
			return failed
		}
		return err
	case err != nil:
		return err
	case marked: // somebody has put it back
		err = r.store.Delete(ctx, markOf(o.Name))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checked[o.Name] = time.Now()
	return err
}
