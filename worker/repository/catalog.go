package repository

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/internal/errs"
)

// atOnce is how many requests a reader has open.
const atOnce = 8

// catalog is the indexes of a key's packs.
type catalog struct {
	r     *Repository
	key   *key
	byID  map[string][]*pack
	packs []*pack // the one with the most blocks first

	mu      sync.Mutex
	listing *listing
	denied  map[string]error // why the store has not handed out the index of a pack, by ID
}

// load reads the indexes of the packs with these IDs, or of all for nil. It leaves out those that cannot be read.
func (r *Repository) load(ctx context.Context, k *key, ids []string) (*catalog, error) {
	for try := 0; ; try++ {
		keys, err := r.list(ctx, k.id)
		if err != nil {
			return nil, err
		}
		c := &catalog{r: r, key: k, byID: map[string][]*pack{}, listing: keys[k.id], denied: map[string]error{}}
		err = c.readIndexes(ctx, ids)
		if !errors.Is(err, fs.ErrNotExist) || try == 3 { // a prune may have replaced a pack
			return c, err
		}
	}
}

func (c *catalog) readIndexes(ctx context.Context, ids []string) error {
	wanted := map[string]bool{}
	for _, id := range ids {
		wanted[id] = true
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for id, versions := range c.listing.packs {
		if ids != nil && !wanted[id] {
			continue
		}
		for _, o := range versions {
			g.Go(func() error {
				p, err := c.r.readIndex(ctx, c.key, o)
				if errors.Is(err, ErrDamaged) {
					c.mark(ctx, o.Name, err)
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				if err == nil {
					c.packs = append(c.packs, p)
				} else if errors.Is(err, ErrUnreadable) {
					c.denied[id] = err
				}
				return errs.Except(err, ErrDamaged)
			})
		}
	}
	err := g.Wait()
	slices.SortFunc(c.packs, func(a, b *pack) int {
		return cmp.Or(cmp.Compare(len(b.sums), len(a.sums)), strings.Compare(a.object, b.object))
	})
	for _, p := range c.packs {
		c.byID[p.id] = append(c.byID[p.id], p)
	}
	return err
}

// mark notes that a pack is damaged.
func (c *catalog) mark(ctx context.Context, object string, damage error) {
	c.mu.Lock()
	known := c.listing.damaged[object]
	c.listing.damaged[object] = true
	c.mu.Unlock()
	if !known {
		_ = c.r.store.Put(ctx, markOf(object), markFor(damage)) // a reader may lack the right to write, and the next check marks it again
	}
}

// place is a block of a pack, by its position in the index.
type place struct {
	*pack
	i int
}

// find returns a block's place, in an undamaged pack if there is one.
func (c *catalog) find(id string, number uint16) (at place, found bool) {
	for _, p := range c.byID[id] {
		if i, ok := slices.BinarySearch(p.numbers, number); ok && (!found || c.listing.damaged[at.object]) {
			at, found = place{p, i}, true
		}
	}
	return at, found
}

// table finds blocks by content. It is an open-addressed hash table of places, which takes half the memory of a map.
type table struct {
	packs []*pack
	slots []uint64 // a pack's index plus 1, and a position; 0 is free
	used  int
}

// contents returns the table of the undamaged packs with at least so many blocks.
func (c *catalog) contents(least int) *table {
	t := &table{slots: make([]uint64, 1024)}
	for _, p := range c.packs {
		if c.listing.damaged[p.object] || len(p.sums) < least {
			continue
		}
		for i := range p.sums {
			t.add(place{p, i})
		}
	}
	return t
}

func (t *table) place(slot uint64) place { return place{t.packs[slot>>16-1], int(uint16(slot))} }

func (t *table) slot(s sum) *uint64 {
	for i := binary.LittleEndian.Uint64(s[:]); ; i++ {
		slot := &t.slots[i&uint64(len(t.slots)-1)]
		if *slot == 0 {
			return slot
		}
		if at := t.place(*slot); at.sums[at.i] == s {
			return slot
		}
	}
}

func (t *table) find(s sum) (place, bool) {
	if slot := *t.slot(s); slot != 0 {
		return t.place(slot), true
	}
	return place{}, false
}

// add enters a block, unless its content is known.
func (t *table) add(at place) {
	slot := t.slot(at.sums[at.i])
	if *slot != 0 {
		return
	}
	if len(t.packs) == 0 || t.packs[len(t.packs)-1] != at.pack {
		t.packs = append(t.packs, at.pack)
	}
	*slot = uint64(len(t.packs))<<16 | uint64(at.i)
	if t.used++; t.used*4 < len(t.slots)*3 {
		return
	}
	old := t.slots
	t.slots = make([]uint64, 2*len(old))
	for _, slot := range old {
		if slot != 0 {
			at := t.place(slot)
			*t.slot(at.sums[at.i]) = slot
		}
	}
}
