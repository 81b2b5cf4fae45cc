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
	"drover/internal/schedule"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

// An older point is a directory beside the sides. It is either whole, like a side, or packed (packed.go).

// history saves a workload's older points in a deduplicating repository, opens them for restores, and removes them by
// the retention rule. kept.older lists them.
type history struct {
	s    *Store
	k    *kept
	repo *repository.Repository
	// writing is the lock for changing repo, taken after copying. Whoever holds copying only tries it, unless it ends the
	// workload's points.
	writing chan struct{}
	whole   map[string]bool // directories of older points that could not be packed; guarded by writing

	// guarded by Store.mu
	fed   bool // a point has arrived since the store was opened
	notes historyNotes
	pins  map[string]int // how many users keep an older point from being removed, by its directory

	handedOver handedOver
}

// historyNotes is the content of historyFile.
type historyNotes struct {
	Evicted workerapi.Evicted       `json:"evicted,omitzero"`
	Offsite workerapi.OffsiteStatus `json:"offsite,omitzero"`
	// ReadFrom is where the monthly reading of the off-site objects must go on. It is zero if no reading is owed.
	ReadFrom time.Time `json:"read_from,omitzero"`
	// Lock is the name under which this host may have a lock at the off-site target.
	Lock string `json:"lock,omitempty"`
}

const (
	historyFile = "history.json"
	// localWaste is the share of a pack on this host that may be unused.
	localWaste = 0.1
)

func newHistory(s *Store, k *kept, name string) history {
	repo := repository.Open(repository.ObjectDir{Top: s.dir, Below: filepath.Join(name, repositoryDir)})
	return history{s: s, k: k, repo: repo, pins: map[string]int{}, writing: make(chan struct{}, 1), whole: map[string]bool{}}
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

// load reads historyFile, on which no point depends, and lists the packed points.
func (h *history) load() {
	text, err := os.ReadFile(filepath.Join(h.k.dir, historyFile))
	if err == nil {
		err = json.Unmarshal(text, &h.notes)
	}
	left, _ := filepath.Glob(filepath.Join(h.k.dir, unpackedPrefix+"*"))
	for _, dir := range left {
		h.s.remove(dir)
	}
	if err := errors.Join(errs.Except(err, fs.ErrNotExist), h.listPacked(h.s.ctx)); err != nil {
		h.s.log.Warn("the older restore points of a workload are not in order", "dir", h.k.dir, "error", err)
	}
}

// note changes the history's notes, and writes them to historyFile.
func (h *history) note(change func(*historyNotes)) {
	s := h.s
	s.noting.Lock()
	defer s.noting.Unlock()
	s.mu.Lock()
	before := h.notes
	change(&h.notes)
	notes := h.notes
	s.mu.Unlock()
	if notes == before {
		return
	}
	notes.Offsite.Sending = workerapi.Copied{}
	if err := writeJSON(filepath.Join(h.k.dir, historyFile), notes); err != nil {
		s.warn("cannot note what has become of a workload's older restore points", "dir", h.k.dir, "error", err)
	}
}

// applyRule applies the retention rule: it saves the point after n changes, which the second copy holds, if the rule
// wants it or it is to go off-site, and removes those no longer wanted. A waiting restore interrupts it. The caller
// holds k.copying.
func (h *history) applyRule(n int) {
	s, k := h.s, h.k
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	done := h.tryWrite()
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
	keep, ring, times, goesFar := *k.keep, k.key, timesOf(k.older, false), k.uploader.wants(p)
	fed := h.fed
	s.mu.Unlock()
	saves := keep.Wants(times, p.Time) || goesFar
	if saves {
		saved, err := h.save(ctx, p, ring)
		if err != nil && ctx.Err() == nil {
			s.warn("a restore point is not kept beside the newest", "workload", p.Workload, "time", p.Time, "error", err)
		}
		if damageIn(err) != "" {
			k.notebook.update(newestName, s.verifier.hasten)
		}
		if goesFar && ctx.Err() == nil {
			k.uploader.stage(saved, err)
		}
	}
	if !fed { // the workload may be lost, and then its history must not run out
		return
	}
	unwanted := h.unwanted(keep)
	removed := h.remove(func(old workerapi.Point) bool { return unwanted[old.Dir] })
	if saves {
		h.packWhole(ctx, ring)
	}
	if saves || removed > 0 {
		h.prune(ctx, repository.Pruning{Key: ring, Waste: localWaste})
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
func (h *history) unwanted(keep retention.Rule) map[string]bool {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	dirs := map[string]bool{}
	for _, p := range expired(h.k.older, keep, time.Now()) {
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
	now = schedule.Earlier(now, last)
	wanted := map[int64]bool{}
	for _, times := range [][]time.Time{timesOf(all, false), timesOf(all, true), timesOf(past, false)} {
		for _, at := range keep.Keeps(times, now) {
			wanted[at.UnixNano()] = len(keep) > 0
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(p workerapi.Point) bool { return p.Time.IsZero() || wanted[p.Time.UnixNano()] })
}

// save makes an older point of the one in p.Dir. It is packed, unless it has no key or ring lacks that.
func (h *history) save(ctx context.Context, p workerapi.Point, ring *atrest.Key) (workerapi.Point, error) {
	s, k := h.s, h.k
	from := p.Dir
	p.Dir = k.olderDir(p)
	s.mu.Lock()
	has := slices.ContainsFunc(k.older, func(q workerapi.Point) bool { return q.Dir == p.Dir })
	s.mu.Unlock()
	if has { // from before a restart
		return p, nil
	}
	if key := ring.For(keyOf(from)); key != nil {
		if err := h.pack(ctx, p, from, key); err != nil {
			h.prune(s.ctx, repository.Pruning{})
			return p, err
		}
		return p, h.listPacked(s.ctx)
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

// remove removes the older points of a workload that are unwanted, not in use and not spared, and returns their
// number. The caller holds history.writing, and prunes afterwards.
func (h *history) remove(unwanted func(workerapi.Point) bool) int {
	s := h.s
	s.mu.Lock()
	var gone []workerapi.Point
	h.k.older = slices.DeleteFunc(slices.Clone(h.k.older), func(p workerapi.Point) bool {
		if !unwanted(p) || !h.removableLocked(p) {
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
		if err := h.repo.Remove(context.WithoutCancel(s.ctx), snapshot); err != nil {
			s.warn("cannot remove an older restore point", "dir", p.Dir, "error", err)
		}
	}
	return len(gone)
}

// removableLocked reports whether an older point is neither in use, nor protected, nor staged for the off-site copy.
func (h *history) removableLocked(p workerapi.Point) bool {
	return h.pins[p.Dir] == 0 && !h.k.last.sparedLocked(p) && p.Dir != h.k.uploader.staged.Dir
}

// pin keeps an older point from being removed until release is called.
func (h *history) pin(dir string) (release func(), err error) {
	s := h.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(h.k.older, func(p workerapi.Point) bool { return p.Dir == dir }) {
		return nil, errs.New(errs.Conflict, "the restore point in %s has been removed", dir).WithNext("choose another one: drover list points")
	}
	h.pins[dir]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if h.pins[dir]--; h.pins[dir] == 0 {
			delete(h.pins, dir)
		}
	}, nil
}
