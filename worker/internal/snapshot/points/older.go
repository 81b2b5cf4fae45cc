package points

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/retention"
	"drover/internal/wallclock"
	workerapi "drover/worker/api"
	"drover/worker/internal/snapshot/objects"
	"drover/worker/internal/snapshot/repository"
)

// An older point is a directory beside the sides. It is either whole, like a side, or packed (packed.go).

// history is what a store has of a workload's older points besides their list.
type history struct {
	repo *repository.Repository
	// writing is the lock for changing repo, taken after copying. Whoever holds copying only tries it, unless it ends the
	// workload's points.
	writing chan struct{}
	whole   map[string]bool // directories of older points that could not be packed; guarded by writing

	// guarded by Store.mu
	fed   bool // a point has arrived since the store was opened
	notes historyNotes
	far   uploader
}

// historyNotes is the content of historyFile.
type historyNotes struct {
	Evicted workerapi.Evicted       `json:"evicted,omitzero"`
	Offsite workerapi.OffsiteStatus `json:"offsite,omitzero"`
	// ReadFrom is where the monthly reading of the off-site objects must go on. It is zero if no reading is owed.
	ReadFrom time.Time `json:"read_from,omitzero"`
}

const (
	historyFile = "history.json"
	// localWaste is the share of a pack on this host that may be unused.
	localWaste = 0.1
)

func newHistory(store, name string) history {
	repo := repository.Open(objects.Dir{Top: store, Below: filepath.Join(name, repositoryDir)})
	return history{repo: repo, writing: make(chan struct{}, 1), whole: map[string]bool{}}
}

// write waits until the repository may be changed.
func (h *history) write(ctx context.Context) (done func(), err error) {
	select {
	case h.writing <- struct{}{}:
		return func() { <-h.writing }, nil
	case <-ctx.Done():
		return nil, errs.New(errs.KindOf(ctx.Err()), "the restore points in %s are in use: %w", h.repo, ctx.Err())
	}
}

// tryWrite is write without waiting. done is nil if somebody else is changing the repository.
func (h *history) tryWrite() (done func()) {
	select {
	case h.writing <- struct{}{}:
		return func() { <-h.writing }
	default:
		return nil
	}
}

// loadHistory reads the notes, which only inform, and lists the packed points.
func (s *Store) loadHistory(k *kept) {
	text, err := os.ReadFile(filepath.Join(k.dir, historyFile))
	if err == nil {
		err = json.Unmarshal(text, &k.history.notes)
	}
	left, _ := filepath.Glob(filepath.Join(k.dir, unpackedPrefix+"*"))
	for _, dir := range left {
		s.remove(dir)
	}
	if err := errors.Join(errs.Except(err, fs.ErrNotExist), s.listPacked(s.ctx, k)); err != nil {
		s.log.Warn("the older restore points of a workload are not in order", "dir", k.dir, "error", err)
	}
}

// noteHistory changes the notes, and stores them.
func (s *Store) noteHistory(k *kept, change func(*historyNotes)) {
	s.noting.Lock()
	defer s.noting.Unlock()
	s.mu.Lock()
	before := k.history.notes
	change(&k.history.notes)
	notes := k.history.notes
	s.mu.Unlock()
	if notes == before {
		return
	}
	notes.Offsite.Sending = workerapi.Copied{}
	if err := writeJSON(filepath.Join(k.dir, historyFile), notes); err != nil {
		s.warn("cannot note what has become of a workload's older restore points", "dir", k.dir, "error", err)
	}
}

// keepOlder applies the retention rule: it saves the point after n changes, which the second copy holds, if the rule
// wants it or it is to go off-site, and removes those no longer wanted. A waiting restore interrupts it. The caller
// holds k.copying.
func (s *Store) keepOlder(k *kept, n int) {
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	done := k.history.tryWrite()
	if done == nil { // the next point is saved instead
		return
	}
	defer done()
	s.mu.Lock()
	p := *k.sides[k.base].point
	if n > 0 {
		p = k.log[n-1].Point
		p.Dir = k.copy().dir
	}
	if compare(p, k.asked) <= 0 || k.waiting > 0 || k.keep == nil {
		s.mu.Unlock()
		return
	}
	k.asked, k.stop = p, stop
	keep, ring, times, goesFar := *k.keep, k.key, timesOf(k.older, false), k.history.far.wants(p)
	fed := k.history.fed
	s.mu.Unlock()
	saves := keep.Wants(times, p.Time) || goesFar
	if saves {
		saved, err := s.saveOlder(ctx, k, p, ring)
		if err != nil && ctx.Err() == nil {
			s.warn("a restore point is not kept beside the newest", "workload", p.Workload, "time", p.Time, "error", err)
		}
		if damageIn(err) != "" {
			s.find(k, newestName, s.hasten)
		}
		if goesFar && ctx.Err() == nil {
			s.stage(k, saved, err)
		}
	}
	if !fed { // the workload may be lost, and then its history must not run out
		return
	}
	unwanted := s.unwanted(k, keep)
	removed := s.removeOlder(k, func(old workerapi.Point) bool { return unwanted[old.Dir] })
	if saves {
		s.packWhole(ctx, k, ring)
	}
	if saves || removed > 0 {
		s.prune(ctx, k, repository.Pruning{Key: ring, Waste: localWaste})
	}
	s.reclaim(ctx, k)
}

// timesOf returns the instants of the intact points, and with damaged of the others too.
func timesOf(all []workerapi.Point, damaged bool) (times []time.Time) {
	for _, p := range all {
		if damaged || p.Damage == "" {
			times = append(times, p.Time)
		}
	}
	return times
}

// unwanted returns the directories of the older points that a rule does not keep.
func (s *Store) unwanted(k *kept, keep retention.Rule) map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	dirs := map[string]bool{}
	for _, p := range expired(k.older, keep, time.Now()) {
		dirs[p.Dir] = true
	}
	return dirs
}

// expired returns the points that a rule does not keep. A damaged point takes no intact one's place, and one of unknown
// age stays. One wrong clock removes nothing: ages count up to now or to the last point, whichever is earlier, and
// points that are dated after the last one take no other's place.
func expired(all []workerapi.Point, keep retention.Rule, now time.Time) []workerapi.Point {
	if len(all) == 0 {
		return nil
	}
	last := slices.MaxFunc(all, compare).Time
	past := slices.DeleteFunc(slices.Clone(all), func(p workerapi.Point) bool { return p.Time.After(last) })
	now = wallclock.Earlier(now, last)
	wanted := map[int64]bool{}
	for _, times := range [][]time.Time{timesOf(all, false), timesOf(all, true), timesOf(past, false)} {
		for _, at := range keep.Keeps(times, now) {
			wanted[at.UnixNano()] = len(keep) > 0
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(p workerapi.Point) bool { return p.Time.IsZero() || wanted[p.Time.UnixNano()] })
}

// saveOlder makes an older point of the one in p.Dir. It is packed, unless it has no key or ring lacks that.
func (s *Store) saveOlder(ctx context.Context, k *kept, p workerapi.Point, ring *atrest.Key) (workerapi.Point, error) {
	from := p.Dir
	p.Dir = k.olderDir(p)
	s.mu.Lock()
	has := slices.ContainsFunc(k.older, func(q workerapi.Point) bool { return q.Dir == p.Dir })
	s.mu.Unlock()
	if has { // from before a restart
		return p, nil
	}
	if key := ring.For(keyOf(from)); key != nil {
		if err := s.pack(ctx, k, p, from, key); err != nil {
			s.prune(s.ctx, k, repository.Pruning{})
			return p, err
		}
		return p, s.listPacked(s.ctx, k)
	}
	err := copyPoint(ctx, from, p.Dir, p.Bytes)
	if err == nil {
		err = s.write(p.Dir, p)
	}
	if err != nil {
		s.remove(p.Dir)
		return p, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k.older = append(k.older, p)
	return p, nil
}

// removeOlder removes the older points of a workload that are unwanted, not in use and not spared, and returns their
// number. The caller may change the repository, and prunes it afterwards.
func (s *Store) removeOlder(k *kept, unwanted func(workerapi.Point) bool) int {
	s.mu.Lock()
	var gone []workerapi.Point
	k.older = slices.DeleteFunc(slices.Clone(k.older), func(p workerapi.Point) bool {
		if !unwanted(p) || !s.mayGoLocked(k, p) {
			return false
		}
		gone = append(gone, p)
		return true
	})
	s.mu.Unlock()
	for _, p := range gone {
		snapshot, packed := packedIn(p.Dir)
		if s.remove(p.Dir); !packed {
			continue
		}
		if err := k.history.repo.Remove(context.WithoutCancel(s.ctx), snapshot); err != nil {
			s.warn("cannot remove an older restore point", "dir", p.Dir, "error", err)
		}
	}
	return len(gone)
}

func (s *Store) mayGoLocked(k *kept, p workerapi.Point) bool {
	return s.used[p.Dir] == 0 && !k.sparedLocked(p) && p.Dir != k.history.far.staged.Dir
}

// useOlder keeps an older point from being removed until release is called.
func (s *Store) useOlder(k *kept, dir string) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(k.older, func(p workerapi.Point) bool { return p.Dir == dir }) {
		return nil, errs.New(errs.Conflict, "the restore point in %s has been removed", dir).WithNext("choose another one: drover points")
	}
	s.used[dir]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.used[dir]--; s.used[dir] == 0 {
			delete(s.used, dir)
		}
	}, nil
}
