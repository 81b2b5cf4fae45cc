package repository

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
)

// A store may list an object that it does not hand out: it has archived it, or lost its key or its disk. Such an object
// is marked like a damaged one, so no new snapshot relies on it. Its mark is not empty, and goes when it can be read again.

// markFor returns the content of the mark for some damage.
func markFor(damage error) []byte {
	if errors.Is(damage, ErrUnreadable) {
		return []byte("unreadable\n")
	}
	return nil
}

// unreadable is damage that keeps the store's own words and advice.
type unreadable struct{ err error }

func (u unreadable) Error() string   { return u.err.Error() }
func (u unreadable) Unwrap() []error { return []error{u.err, ErrDamaged} }

// hasUnreadable reports whether a snapshot needs a pack that the store does not hand out.
func (l *listing) hasUnreadable(s Snapshot) bool {
	return slices.ContainsFunc(s.Packs, func(id string) bool {
		return len(l.packs[id]) > 0 && !slices.ContainsFunc(l.packs[id], func(o Object) bool { return !l.unreadable[o.Name] })
	})
}

// candidate is an object that Probe may try.
type candidate struct {
	Object
	key    *atrest.Key
	marked bool      // as unreadable
	last   time.Time // when it was tried; zero if never
}

// Probe finds out which objects of the keys in a ring the store hands out, and updates their marks. It reads one byte of
// each that is new to it or newly archived, of the oldest pack, and of the so many others that have waited longest. If one
// of those has changed, it tries all. It returns the first failure that it has marked.
func (r *Repository) Probe(ctx context.Context, ring *atrest.Key, others int) (found, err error) {
	keys, err := r.list(ctx, "")
	if err != nil {
		return nil, err
	}
	var all []candidate
	r.mu.Lock()
	for id, l := range keys {
		for _, o := range l.all() {
			if ring.For(id) != nil && o.Size > 0 && l.damaged[o.Name] == l.unreadable[o.Name] {
				all = append(all, candidate{o, ring.For(id), l.unreadable[o.Name], r.probed[o.Name]})
			}
		}
	}
	r.mu.Unlock()
	sample, rest := sampleOf(all, others)
	p := &probing{r: r}
	if err = p.try(ctx, sample); err == nil && p.changed.Load() {
		err = p.try(ctx, rest)
	}
	if first := p.found.Load(); first != nil {
		found = *first
	}
	return found, err
}

// sampleOf splits candidates into those that are tried now, and the rest. A rule that goes by age takes the oldest first.
func sampleOf(all []candidate, others int) (sample, rest []candidate) {
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(a.last.Compare(b.last), strings.Compare(a.Name, b.Name)) })
	oldest := -1
	for i, c := range all {
		if others > 0 && !c.marked && !IsSnapshot(c.Name) && (oldest < 0 || c.Written.Before(all[oldest].Written)) {
			oldest = i
		}
	}
	for i, c := range all {
		switch {
		case c.last.IsZero(), c.Archived && !c.marked, i == oldest:
			sample = append(sample, c)
		case others > 0:
			sample, others = append(sample, c), others-1
		default:
			rest = append(rest, c)
		}
	}
	return sample, rest
}

// probing is one call of Probe.
type probing struct {
	r       *Repository
	changed atomic.Bool
	found   atomic.Pointer[error]
}

func (p *probing) try(ctx context.Context, some []candidate) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for _, c := range some {
		g.Go(func() error {
			err := errs.Except(p.one(ctx, c), fs.ErrNotExist)
			p.r.mu.Lock()
			defer p.r.mu.Unlock()
			if p.r.probed[c.Name] = time.Now(); err != nil {
				delete(p.r.probed, c.Name) // so the next call cannot pass it over
			}
			return err
		})
	}
	return g.Wait()
}

func (p *probing) one(ctx context.Context, c candidate) error {
	_, err := p.r.get(ctx, c.Name, c.Size-1, 1)
	switch failed := errors.Is(err, ErrDamaged); {
	case err != nil && !failed:
		return err
	case failed == c.marked:
		return nil
	case failed:
		p.changed.Store(true)
		p.found.CompareAndSwap(nil, &err)
		return p.r.store.Put(ctx, markOf(c.Name), markFor(err))
	}
	p.changed.Store(true)
	return p.r.examine(ctx, c.Object, true, c.key, time.Time{}) // its mark goes if all of it can be read
}
