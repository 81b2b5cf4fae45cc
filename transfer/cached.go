package transfer

import "math"

// cachedSlots tracks the slots 1 to last, which hold the target's page cache, until the first round ends. They are
// reused as late as possible, because any of them may match a page that is still to come.
type cachedSlots struct {
	last uint32
	over uint32 // no slot up to this one is still untouched
	room uint32 // slots that fit the target's reserved memory; above that, cached slots are overwritten
}

// untouched marks a cached slot that no address has used yet.
const untouched = math.MaxUint32

// addCached records a cached page in the next slot. The slot of a zero page or a duplicate is free at once. Slots above
// the limit are ignored.
func (t *pageTable) addCached(sum Digest) error {
	if t.next > t.limit {
		return nil
	}
	slot := t.next
	t.next, t.cached.last = slot+1, slot
	if _, twice := t.index.find(t.sums, sum); twice || sum == zeroDigest {
		t.listed[slot] = true
		t.free = append(t.free, slot)
		return nil
	}
	t.sums[slot], t.rows[slot].left = sum, untouched
	return t.index.add(t.sums, slot)
}

// evictCached frees the lowest untouched cached slot. Pages arrive in about the same order as last time, so the lowest
// slot is the least likely to match.
func (t *pageTable) evictCached() (slot uint32, ok bool) {
	for t.cached.over < t.cached.last {
		t.cached.over++
		if t.rows[t.cached.over].left == untouched {
			t.rows[t.cached.over].left = 0
			t.forget(t.cached.over)
			return t.cached.over, true
		}
	}
	return 0, false
}

// releaseCached adds the untouched cached slots to the free list. Their content can still match until a later round
// reuses them.
func (t *pageTable) releaseCached() {
	for t.cached.over < t.cached.last {
		t.cached.over++
		if row := &t.rows[t.cached.over]; row.left == untouched {
			row.left = 0
			t.listed[t.cached.over] = true
			t.free = append(t.free, t.cached.over)
		}
	}
}
