package repository

import (
	"context"
	"errors"
	"maps"
	"slices"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
)

// Pruning says how much work a prune spends on packs that are partly in use.
type Pruning struct {
	// Key, with the keys that it has replaced, opens the packs. Those of other keys, or all if it is nil, are only deleted whole.
	Key *atrest.Key
	// Waste is the share of a pack's blocks that may be unused. The packs are examined when a third of that share has
	// been saved since the last time, or with Now.
	Waste float64
	Now   bool
	// Shared leaves alone the objects of other keys, whose writer may be about to resume a copy.
	Shared bool
}

// Prune frees the blocks that no snapshot uses, and repairs damaged packs whose content is in others. It deletes nothing
// of a key that has an unreadable snapshot, because nobody knows what that needs.
func (r *Repository) Prune(ctx context.Context, how Pruning) error {
	keys, err := r.list(ctx, "")
	if err != nil {
		return err
	}
	r.mu.Lock()
	added := r.added
	r.mu.Unlock()
	for id, l := range keys {
		if how.Shared && how.Key.For(id) == nil {
			continue
		}
		all, err := r.headersOf(ctx, l)
		if err != nil {
			return err
		}
		if len(all) < len(l.points) || slices.ContainsFunc(all, func(s Snapshot) bool { return s.Err != nil }) {
			continue
		}
		size, err := r.sweep(ctx, l, all)
		if key := how.Key.For(id); err == nil && key != nil && len(all) > 0 && r.due(l, size, added, how) {
			err = r.thin(ctx, key, all, how.Waste)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sweep deletes the packs that no snapshot names, and returns the size of the others.
func (r *Repository) sweep(ctx context.Context, l *listing, all []Snapshot) (size int64, err error) {
	used, there := map[string]bool{}, map[string]bool{}
	for _, s := range all {
		there[s.Object()] = true
		for _, id := range s.Packs {
			used[id] = true
		}
	}
	for id, versions := range l.packs {
		for _, o := range versions {
			if there[o.Name] = used[id]; used[id] {
				size += o.Size
			} else if err := r.store.Delete(ctx, o.Name); err != nil {
				return 0, err
			}
		}
	}
	for object := range l.damaged {
		if !there[object] {
			delete(l.damaged, object)
			err = errors.Join(err, r.store.Delete(ctx, markOf(object)))
		}
	}
	return size, err
}

func (r *Repository) due(l *listing, size, added int64, how Pruning) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	untried := slices.ContainsFunc(slices.Collect(maps.Keys(l.damaged)), func(object string) bool { return !r.tried[object] })
	return how.Now || untried || added < 0 || float64(added) >= how.Waste/3*float64(size)
}

// numbers is a set of a pack's blocks.
type numbers [packBlocks / 64]uint64

func (n *numbers) has(i uint16) bool { return i < packBlocks && n[i/64]&(1<<(i%64)) != 0 }

// thin writes packs anew that are damaged, have several versions, or have too many unused blocks.
func (r *Repository) thin(ctx context.Context, with *atrest.Key, all []Snapshot, waste float64) error {
	k, err := deriveKey(with)
	if err != nil {
		return err
	}
	live := map[string]*numbers{}
	for _, s := range all {
		for _, id := range s.Packs {
			if live[id] == nil {
				live[id] = &numbers{}
			}
		}
		b, err := r.openBody(ctx, k, s)
		if err == nil {
			err = b.each(ctx, everyEntry, func(block ref) error {
				live[block.id][block.number/64] |= 1 << (block.number % 64)
				return nil
			})
		}
		if errors.Is(err, ErrDamaged) { // a good copy of its list may turn up
			for _, id := range s.Packs {
				for i := range live[id] {
					live[id][i] = ^uint64(0)
				}
			}
		} else if err != nil {
			return err
		}
	}
	c, err := r.load(ctx, k, nil)
	if err != nil {
		return err
	}
	f := &fetcher{catalog: c, all: true}
	for id, versions := range c.byID {
		if live[id] == nil {
			continue
		}
		var used []uint16
		for _, p := range versions {
			used = append(used, slices.DeleteFunc(slices.Clone(p.numbers), func(n uint16) bool { return !live[id].has(n) })...)
		}
		slices.Sort(used)
		used = slices.Compact(used)
		first := versions[0]
		if len(versions) == 1 && !c.listing.damaged[first.object] && float64(len(used)) >= (1-waste)*float64(len(first.numbers)) {
			continue
		}
		if err := errs.Except(f.rewrite(ctx, id, used, versions), ErrDamaged); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.added = 0
	maps.Copy(r.tried, c.listing.damaged)
	return nil
}

// rewrite replaces the versions of a pack by one with the blocks that are used.
func (f *fetcher) rewrite(ctx context.Context, id string, used []uint16, old []*pack) error {
	w := &packer{pack: &pack{id: id}, key: f.key}
	buf := make([]byte, min(len(used), windowBlocks)*blockSize)
	for some := range slices.Chunk(used, windowBlocks) {
		wants := make([]want, len(some))
		for i, n := range some {
			wants[i] = want{id: id, number: n, into: buf[i*blockSize:][:blockSize]}
		}
		if err := f.fetch(ctx, wants); err != nil {
			return err
		}
		for i, n := range some {
			block := buf[i*blockSize:][:blockSize]
			at, _ := f.find(id, n) // it was just read
			if err := w.add(n, at.sums[at.i], block); err != nil {
				return err
			}
		}
	}
	data, err := w.finish()
	if err == nil {
		err = f.r.store.Put(ctx, w.object, data)
	}
	for i := 0; i < len(old) && err == nil; i++ {
		err = f.r.deletePack(ctx, old[i].object, f.listing.damaged[old[i].object])
	}
	return err
}

func (r *Repository) deletePack(ctx context.Context, object string, marked bool) error {
	if err := r.store.Delete(ctx, object); err != nil || !marked {
		return err
	}
	return r.store.Delete(ctx, markOf(object))
}
