package points

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/durable"
	"drover/internal/migration"
	"drover/internal/retention"
	workerapi "drover/worker/api"
)

// The last point of an epoch outlives the first of the next, whatever the retention rule says: the next tree may have
// been started from older data, or from none.

// lastFile says until when the last point of each earlier epoch stays.
const lastFile = "last.json"

// keepLast turns a side that is about to be overwritten into an older point, if it is from before the base's epoch.
// That copies nothing. The caller holds k.copying and the side's use lock, or is loading the store.
func (s *Store) keepLast(k *kept, side *side) error {
	s.mu.Lock()
	has, base := side.point, k.sides[k.base].point
	ends := has != nil && base != nil && has.Epoch < base.Epoch &&
		!slices.ContainsFunc(k.older, func(p workerapi.Point) bool { return compare(p, *has) >= 0 && p.Epoch == has.Epoch })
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
		s.log.Warn("the last restore points of earlier epochs are not in order", "dir", k.dir, "error", err)
	}
}

// timeLast sets until when each last point stays that has no such time yet. The caller holds k.copying.
func (s *Store) timeLast(k *kept) {
	s.mu.Lock()
	until := map[migration.Epoch]time.Time{}
	for _, p := range k.older {
		if !k.endsEpochLocked(p) {
			continue
		}
		if until[p.Epoch] = k.until[p.Epoch]; until[p.Epoch].IsZero() {
			until[p.Epoch] = time.Now().UTC().Add(retention.Grace(p.Line != 0 && p.Line == k.newest().Line))
		}
	}
	same := maps.EqualFunc(until, k.until, time.Time.Equal)
	k.until = until
	s.mu.Unlock()
	if same {
		return
	}
	if err := writeJSON(filepath.Join(k.dir, lastFile), until); err != nil {
		s.warn("cannot note until when the last restore points of earlier epochs stay", "dir", k.dir, "error", err)
	}
}

// endsEpochLocked reports whether an older point is the newest of an epoch before that of the sides.
func (k *kept) endsEpochLocked(p workerapi.Point) bool {
	newest := k.newest()
	return newest != nil && p.Epoch < newest.Epoch &&
		!slices.ContainsFunc(k.older, func(q workerapi.Point) bool { return q.Epoch == p.Epoch && compare(q, p) > 0 })
}

// sparedLocked reports whether an older point must stay, whatever the rule or the room. Those are the newest point of
// all, and the last one of an epoch until its time is over.
func (k *kept) sparedLocked(p workerapi.Point) bool {
	if !k.endsEpochLocked(p) {
		newest := k.newest()
		return (newest == nil || compare(p, *newest) > 0) &&
			!slices.ContainsFunc(k.older, func(q workerapi.Point) bool { return compare(q, p) > 0 })
	}
	until := k.until[p.Epoch]
	return until.IsZero() || time.Now().Before(until)
}

// timedLocked sets Until in the last points of earlier epochs.
func (k *kept) timedLocked(all []workerapi.Point) []workerapi.Point {
	for i, p := range all {
		if all[i].Until = (time.Time{}); i > 0 && all[i-1].Epoch != p.Epoch {
			all[i].Until = k.until[p.Epoch]
		}
	}
	return all
}
