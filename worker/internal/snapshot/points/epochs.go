package points

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/durable"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// The last point of a tree outlives the first of the next, whatever the retention rule says: the next tree may have
// been started from older data, or from none. So does the last point of an epoch, also if the tree has only moved.

const (
	// lastFile says until when each last point stays.
	lastFile = "last.json"
	// A workload that keeps crashing must not fill the disk. Of the trees that have ended within their epochs, only
	// firmEnds keep their last points when room is short, and only mostEnds when it is not.
	firmEnds, mostEnds = 8, 256
	// wholeEnds is how many last points there may be before they are packed.
	wholeEnds = 2
)

// stayOf names the time that a point's tree has spent in the point's epoch.
func stayOf(p workerapi.Point) string {
	if p.Started.IsZero() {
		return fmt.Sprint(uint64(p.Epoch))
	}
	return fmt.Sprintf("%d/%d", uint64(p.Epoch), p.Started.UnixNano())
}

// sameStay reports whether a point and a later one are of one tree in one epoch.
func sameStay(p, later workerapi.Point) bool {
	return p.Epoch == later.Epoch && retention.SameTree(p.Time, p.Started, later.Started)
}

// keepLast turns a side that is about to be overwritten into an older point, if it is from before the base's tree or
// epoch. That copies nothing. The caller holds k.copying and the side's use lock, or is loading the store.
func (s *Store) keepLast(k *kept, side *side) error {
	s.mu.Lock()
	has, base := side.point, k.sides[k.base].point
	ends := has != nil && base != nil && compare(*has, *base) < 0 && !sameStay(*has, *base) &&
		!slices.ContainsFunc(k.older, func(p workerapi.Point) bool { return compare(p, *has) >= 0 && sameStay(*has, p) })
	s.mu.Unlock()
	if !ends {
		return nil
	}
	p := *has
	p.Dir = k.olderDir(p)
	if _, err := readPoint(side.dir); err != nil { // only a base is marked complete on the disk
		if err := s.write(side.dir, *has); err != nil {
			return err
		}
	}
	if err := os.Rename(side.dir, p.Dir); err != nil {
		return err
	}
	s.mu.Lock()
	side.point, k.older = nil, append(k.older, p)
	s.mu.Unlock()
	return durable.Sync(k.dir)
}

// loadLast reads until when the last points stay. If that cannot be read, their time begins again.
func (s *Store) loadLast(k *kept) {
	text, err := os.ReadFile(filepath.Join(k.dir, lastFile))
	if err == nil {
		err = json.Unmarshal(text, &k.until)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err = errors.Join(err, s.keepLast(k, k.copy())); err != nil {
		s.log.Warn("the last restore points of earlier trees are not in order", "dir", k.dir, "error", err)
	}
}

// timeLast sets until when each last point stays that has no such time yet. The caller holds k.copying.
func (s *Store) timeLast(k *kept) {
	s.mu.Lock()
	until, now, all := map[string]time.Time{}, time.Now().UTC(), k.points()
	var within []workerapi.Point // the last points of trees that have ended within their epochs, while they stay
	for i := 1; i < len(all); i++ {
		p, newest := all[i], all[0]
		if sameStay(p, all[i-1]) {
			continue
		}
		moved := p.Line != 0 && p.Line == newest.Line && retention.SameTree(p.Time, p.Started, newest.Started)
		until[stayOf(p)] = cmp.Or(k.until[stayOf(p)], now.Add(retention.Grace(moved)))
		if p.Epoch == all[i-1].Epoch && now.Before(until[stayOf(p)]) {
			within = append(within, p)
		}
	}
	k.brief = map[string]bool{}
	for rank, p := range byWorth(within) {
		if k.brief[stayOf(p)] = rank >= firmEnds; rank >= mostEnds {
			until[stayOf(p)] = now
		}
	}
	same := maps.EqualFunc(until, k.until, time.Time.Equal)
	k.until = until
	s.mu.Unlock()
	if same {
		return
	}
	if err := writeJSON(filepath.Join(k.dir, lastFile), until); err != nil {
		s.warn("cannot note until when the last restore points of earlier trees stay", "dir", k.dir, "error", err)
	}
}

// byWorth sorts the last points of trees by how much they may hold. The oldest comes first, because the crashes began
// with its tree. The others follow by how long their trees had run.
func byWorth(ends []workerapi.Point) []workerapi.Point {
	if slices.SortFunc(ends, compare); len(ends) > 0 {
		slices.SortStableFunc(ends[1:], func(a, b workerapi.Point) int { return cmp.Compare(b.Time.Sub(b.Started), a.Time.Sub(a.Started)) })
	}
	return ends
}

// packLast packs a last point if there are many. A waiting restore interrupts it. The caller holds k.copying.
func (s *Store) packLast(k *kept) {
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	s.mu.Lock()
	due, ring := len(k.until) > wholeEnds && k.waiting == 0 && k.history.fed, k.key
	if due {
		k.stop = stop
	}
	s.mu.Unlock()
	if !due {
		return
	}
	if done := k.history.tryWrite(); done != nil {
		defer done()
		s.packWhole(ctx, k, ring)
	}
}

// sparedLocked reports whether an older point must stay, whatever the rule or the room. Those are the newest point of
// all, and the last one of a tree or an epoch until its time is over.
func (k *kept) sparedLocked(p workerapi.Point) bool {
	var next *workerapi.Point
	consider := func(q *workerapi.Point) {
		if q != nil && compare(*q, p) > 0 && (next == nil || compare(*q, *next) < 0) {
			next = q
		}
	}
	newest := k.newest()
	consider(newest)
	for i := range k.older {
		consider(&k.older[i])
	}
	if next == nil {
		return newest == nil || compare(p, *newest) > 0
	}
	until := k.until[stayOf(p)]
	return !sameStay(p, *next) && (until.IsZero() || time.Now().Before(until))
}

// yieldsLocked reports whether an older point is the last of a tree, and may go all the same when room is short.
func (s *Store) yieldsLocked(k *kept, p workerapi.Point) bool {
	return k.brief[stayOf(p)] && s.used[p.Dir] == 0 && p.Dir != k.history.far.staged.Dir && k.sparedLocked(p)
}

// yield ends the time of a last point that may go when room is short.
func (s *Store) yield(k *kept, p workerapi.Point) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.yieldsLocked(k, p) {
		k.until = maps.Clone(k.until) // timeLast may be writing it
		k.until[stayOf(p)] = time.Now().UTC()
		delete(k.brief, stayOf(p))
	}
}

// timedLocked sets Until in the last points of earlier trees and epochs.
func (k *kept) timedLocked(all []workerapi.Point) []workerapi.Point {
	for i, p := range all {
		if all[i].Until = (time.Time{}); i > 0 && !sameStay(p, all[i-1]) {
			all[i].Until = k.until[stayOf(p)]
		}
	}
	return all
}
