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

// The last point of a tree stays after the next tree's first, whatever the retention rule says: the next tree may have
// been started from older data, or from none. So does the last point of an epoch, also if the tree has only moved.

const (
	// lastFile says until when each last point stays.
	lastFile = "last.json"
	// A workload that keeps crashing must not fill the disk. Of the trees that have ended within their epochs, only
	// firmEnds keep their last points when space is short, and only maxEnds when it is not.
	firmEnds, maxEnds = 8, 256
	// wholeEnds is how many last points there may be before they are packed.
	wholeEnds = 2
)

// lastPoints decides how long the last point of each earlier tree or epoch stays. Store.mu guards the maps, whose keys
// come from stayOf.
type lastPoints struct {
	s *Store
	k *kept

	until     map[string]time.Time // when the retention rule begins to apply to the point
	evictable map[string]bool      // the point may be removed earlier if disk space is short
}

// stayOf returns a key for the tree and the epoch that a point belongs to. A restart or a move changes it.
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

// preserve turns a side that is about to be overwritten into an older point, if it is from before the base's tree or
// epoch. That copies nothing. The caller holds k.copying and the side's use lock, or is loading the store.
func (l *lastPoints) preserve(side *side) error {
	s, k := l.s, l.k
	s.mu.Lock()
	has, base := side.point, k.sides[k.base].point
	ends := has != nil && base != nil && compare(*has, *base) < 0 && !sameStay(*has, *base) &&
		!slices.ContainsFunc(k.older, func(p workerapi.Point) bool { return compare(p, *has) >= 0 && sameStay(*has, p) })
	found := k.replaced
	k.replaced = finding{}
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
	if found.Damage != "" {
		k.notebook.update(filepath.Base(p.Dir), func(f *finding) { *f = found })
	}
	return durable.Sync(k.dir)
}

// load reads the deadlines from lastFile. If that fails, each last point gets a new one.
func (l *lastPoints) load() {
	text, err := os.ReadFile(filepath.Join(l.k.dir, lastFile))
	if err == nil {
		err = json.Unmarshal(text, &l.until)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err = errors.Join(err, l.preserve(l.k.copy())); err != nil {
		l.s.log.Warn("the last restore points of earlier trees are not in order", "dir", l.k.dir, "error", err)
	}
}

// setDeadlines gives each last point that has none a deadline, until which it is kept. The caller holds kept.copying.
func (l *lastPoints) setDeadlines() {
	l.s.mu.Lock()
	until, now, all := map[string]time.Time{}, time.Now().UTC(), l.k.points()
	var within []workerapi.Point // the last points of trees that have ended within their epochs, while they stay
	for i := 1; i < len(all); i++ {
		p, newest := all[i], all[0]
		if sameStay(p, all[i-1]) {
			continue
		}
		moved := p.Line != 0 && p.Line == newest.Line && retention.SameTree(p.Time, p.Started, newest.Started)
		until[stayOf(p)] = cmp.Or(l.until[stayOf(p)], now.Add(retention.Grace(moved)))
		if p.Epoch == all[i-1].Epoch && now.Before(until[stayOf(p)]) {
			within = append(within, p)
		}
	}
	l.evictable = map[string]bool{}
	for rank, p := range byWorth(within) {
		if l.evictable[stayOf(p)] = rank >= firmEnds; rank >= maxEnds {
			until[stayOf(p)] = now
		}
	}
	same := maps.EqualFunc(until, l.until, time.Time.Equal)
	l.until = until
	l.s.mu.Unlock()
	if same {
		return
	}
	if err := writeJSON(filepath.Join(l.k.dir, lastFile), until); err != nil {
		l.s.warn("cannot note until when the last restore points of earlier trees stay", "dir", l.k.dir, "error", err)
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

// packOne moves one last point into the deduplicating repository, if there are many. A waiting restore interrupts it.
// The caller holds kept.copying.
func (l *lastPoints) packOne() {
	k := l.k
	ctx, stop := context.WithCancel(l.s.ctx)
	defer stop()
	l.s.mu.Lock()
	due, ring := len(l.until) > wholeEnds && k.waiting == 0 && k.history.fed, k.key
	if due {
		k.stop = stop
	}
	l.s.mu.Unlock()
	if !due {
		return
	}
	if done := k.history.tryWrite(); done != nil {
		defer done()
		k.history.packWhole(ctx, ring)
	}
}

// sparedLocked reports whether an older point must stay, whatever the rule or the space. Those are the newest point of
// all, and the last one of a tree or an epoch until its time is over.
func (l *lastPoints) sparedLocked(p workerapi.Point) bool {
	var next *workerapi.Point
	consider := func(q *workerapi.Point) {
		if q != nil && compare(*q, p) > 0 && (next == nil || compare(*q, *next) < 0) {
			next = q
		}
	}
	newest := l.k.newest()
	consider(newest)
	for i := range l.k.older {
		consider(&l.k.older[i])
	}
	if next == nil {
		return newest == nil || compare(p, *newest) > 0
	}
	until := l.until[stayOf(p)]
	return !sameStay(p, *next) && (until.IsZero() || time.Now().Before(until))
}

// evictableLocked reports whether an older point is the last of a tree, and may go all the same when space is short.
func (l *lastPoints) evictableLocked(p workerapi.Point) bool {
	return l.evictable[stayOf(p)] && l.k.history.pins[p.Dir] == 0 && p.Dir != l.k.uploader.staged.Dir && l.sparedLocked(p)
}

// expire sets the deadline of an evictable last point to now, so that it can be removed.
func (l *lastPoints) expire(p workerapi.Point) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if l.evictableLocked(p) {
		l.until = maps.Clone(l.until) // setDeadlines may be writing it
		l.until[stayOf(p)] = time.Now().UTC()
		delete(l.evictable, stayOf(p))
	}
}

// timedLocked sets Until in the last points of earlier trees and epochs.
func (l *lastPoints) timedLocked(all []workerapi.Point) []workerapi.Point {
	for i, p := range all {
		if all[i].Until = (time.Time{}); i > 0 && !sameStay(p, all[i-1]) {
			all[i].Until = l.until[stayOf(p)]
		}
	}
	return all
}
