package points

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
	"drover/worker/repository"
)

// Verify reads all points of a workload now, at full speed, and repairs what this host alone can. Points then lists the
// findings. It returns the damage that was repaired.
func (s *Store) Verify(ctx context.Context, name string, secret keyring.Secret) (repaired []string, err error) {
	if err := s.Unlock(name, secret); err != nil {
		return nil, err
	}
	s.mu.Lock()
	k := s.all[name]
	var names []string
	if k != nil {
		names = k.namesLocked()
	}
	s.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	begun := time.Now()
	for _, point := range names {
		r := reading{s: s, k: k, name: point, share: 1, shared: begun}
		failed := r.run(ctx)
		if errors.Is(failed, errNoKey) {
			failed = errs.New(errs.Refused, "the service's key does not open it")
		}
		if repaired = append(repaired, r.repaired...); ctx.Err() != nil {
			return repaired, ctx.Err()
		}
		err = errors.Join(err, errs.Wrap(failed, "verify %s", filepath.Join(k.dir, point)))
	}
	if what := s.damageBehind(k); what != "" {
		repaired = append(repaired, what+"; the same point among the older ones is intact, and takes its place")
	}
	return repaired, err
}

// damageBehind returns the damage of the sides if no listed point shows it, because the newest is also packed. k may be
// nil.
func (s *Store) damageBehind(k *kept) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k == nil || slices.ContainsFunc(k.points(), func(p workerapi.Point) bool { return p.Damage != "" && !isOlder(p.Dir) }) {
		return ""
	}
	return k.findings[newestName].Damage
}

// reading is one verification of the newest point, or of an older one.
type reading struct {
	s    *Store
	k    *kept
	name string // as in the notes
	// share is the part of the time in which it reads, up to 1.
	share float64
	// shared is since when a reading of what several older points share counts for this one.
	shared time.Time

	ring     *atrest.Key
	key      *atrest.Key   // of the base
	wholes   int           // kept.wholes at its start
	owed     time.Duration // of rest
	repaired []string
}

// errReplaced ends the reading of a point that has made way for another.
var errReplaced = errors.New("the point has been replaced")

// run reads the point and notes the finding. Damage is no error. A failure is noted until a reading ends without one.
func (r *reading) run(ctx context.Context) (err error) {
	s, k, begun := r.s, r.k, time.Now()
	s.mu.Lock()
	r.ring, r.wholes = k.key, k.wholes
	s.mu.Unlock()
	defer r.progress(0, 0)
	if r.name == newestName {
		err = r.newest(ctx)
	} else {
		err = r.older(ctx, filepath.Join(k.dir, r.name))
	}
	what, since := damageIn(err), begun
	if _, packed := packedIn(filepath.Join(k.dir, r.name)); packed {
		since = r.shared
	}
	if errors.Is(err, errNoKey) {
		s.mu.Lock()
		k.locked = true
		s.mu.Unlock()
	}
	if err != nil && what == "" && !errors.Is(err, errPlain) {
		if ctx.Err() == nil && !errors.Is(err, errReplaced) && !errors.Is(err, errNoKey) {
			k.notebook.update(r.name, func(f *finding) {
				f.Unread = errs.Bounded(err).Error()
				s.verifier.hasten(f)
			})
		}
		return errs.Except(err, errReplaced)
	}
	k.notebook.update(r.name, func(f *finding) {
		if r.name == newestName && r.wholes != k.wholes {
			return
		}
		if what != "" && what != f.Damage {
			s.log.Error("a restore point is damaged", "dir", k.dir, "point", r.name, "error", what)
		}
		*f = finding{Since: since, Damage: what, Again: r.name == newestName && k.lost != nil}
		if err == nil {
			f.Verified = begun.UTC()
		}
	})
	return nil
}

// progress tells Points how far the reading is. 0 of 0 ends that.
func (r *reading) progress(done, all int) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if all == 0 {
		delete(r.k.read, r.name)
		return
	}
	if r.k.read == nil {
		r.k.read = map[string]int{}
	}
	r.k.read[r.name] = max(1, 100*done/all)
}

// rest waits long enough for work of that length to be the reading's share of the time.
func (r *reading) rest(ctx context.Context, worked time.Duration) error {
	if r.owed += time.Duration(float64(worked) * (1/r.share - 1)); r.owed >= 50*time.Millisecond {
		wait.Sleep(ctx, r.owed)
		r.owed = 0
	}
	return ctx.Err()
}

// sealOf reads the seal of p in a directory from the disk. For a point that has none, it takes the files as they are.
func (r *reading) sealOf(ctx context.Context, dir string, p workerapi.Point) (*seal, error) {
	if p.Sealed {
		uncache(filepath.Join(dir, sealFile))
		return sealFor(dir, p, r.ring)
	}
	return sealOfUnsealed(ctx, dir, p, r.ring)
}

// sealFor reads the seal of a directory that should have the sealed point p.
func sealFor(dir string, p workerapi.Point, ring *atrest.Key) (*seal, error) {
	key, err := sealedKey(dir, p, ring)
	if err != nil {
		return nil, err
	}
	s, err := readSeal(dir, key)
	if err != nil {
		return nil, err
	}
	return s, s.isOf(p)
}

// uncache makes the next read of a flushed file reach the disk.
func uncache(path string) {
	if f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0); err == nil {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // at worst it is read from memory
		f.Close()
	}
}

// older reads an older point.
func (r *reading) older(ctx context.Context, dir string) error {
	release, err := r.k.history.pin(dir)
	if err != nil {
		return errReplaced
	}
	defer release()
	p, listed := r.k.pointIn(dir)
	if !listed {
		return errReplaced
	}
	if _, packed := packedIn(dir); packed {
		err = r.packed(ctx, dir)
	} else {
		err = r.whole(ctx, dir, p)
	}
	if err != nil {
		return err
	}
	return r.description(dir, p)
}

// packed reads the packs of a packed point, unless they have just been read for another one.
func (r *reading) packed(ctx context.Context, dir string) error {
	snapshot, err := r.k.history.snapshotOf(ctx, dir)
	if err != nil {
		return asDamage(err)
	}
	if keyOf(dir) != snapshot.Key {
		return atrest.Damage{What: keyFile + " is missing or damaged"}
	}
	begun, done := time.Now(), 0
	return asDamage(r.k.history.repo.Check(ctx, snapshot, repository.Checking{Key: r.ring, Since: r.shared, Pace: func(ctx context.Context, _ int64) error {
		r.progress(done, max(done+1, len(snapshot.Packs)))
		err := r.rest(ctx, time.Since(begun))
		begun, done = time.Now(), done+1
		return err
	}}))
}

// whole reads the directory of an older point that is not packed.
func (r *reading) whole(ctx context.Context, dir string, p workerapi.Point) error {
	begun := time.Now()
	seal, err := r.sealOf(ctx, dir, p)
	if err != nil {
		return err
	}
	all := seal.inventory.Pieces()
	return seal.checking(dir, mirror.Disk, func(c mirror.Checker) error {
		for i, piece := range all {
			r.progress(i, len(all))
			if err := errors.Join(c.Check(piece), r.rest(ctx, time.Since(begun))); err != nil {
				return err
			}
			begun = time.Now()
		}
		return nil
	})
}

// description writes a point's description again, from memory, if it is not what it was.
func (r *reading) description(dir string, p workerapi.Point) error {
	uncache(filepath.Join(dir, stateFile))
	uncache(filepath.Join(dir, stateTwin))
	first, _ := readChecked(filepath.Join(dir, stateFile))
	second, _ := readChecked(filepath.Join(dir, stateTwin)) // what cannot be read differs
	agree := bytes.Equal(first, second) || predatesTwins(dir)
	if stored, err := readPoint(dir); err == nil && identityOf(stored) == identityOf(p) && agree {
		return nil
	}
	r.repaired = append(r.repaired, filepath.Join(dir, stateFile)+" or its copy was missing or damaged")
	p.Verified, p.Damage = time.Time{}, ""
	return r.s.write(dir, p)
}

// newest reads the sides and the log. They go on changing, so it locks them for one piece at a time. It reads each piece
// on both sides at once: then no copy from one to the other can carry damage into what has been read.
func (r *reading) newest(ctx context.Context) error {
	s, k := r.s, r.k
	defer func() {
		k.copying.Lock()
		defer k.copying.Unlock()
		k.sides[k.base].seal = nil // only the second copy goes on needing it
	}()
	var all []mirror.Piece
	err := r.step(ctx, func() error {
		return r.sides(func(side *side, p workerapi.Point) (err error) {
			if side.seal, err = r.sealOf(ctx, side.dir, p); err != nil {
				side.seal = nil
				return err
			}
			if all = append(all, side.seal.inventory.Pieces()...); r.key == nil {
				r.key = side.seal.key
			}
			return nil
		})
	})
	slices.SortFunc(all, mirror.Piece.Compare)
	all = slices.Compact(all)
	for i := 0; i < len(all) && err == nil; i++ {
		r.progress(i, len(all))
		err = r.step(ctx, func() error {
			return r.sides(func(side *side, p workerapi.Point) (err error) {
				if side.seal == nil || side.seal.identity != identityOf(p) {
					if side.seal, err = r.sealOf(ctx, side.dir, p); err != nil {
						side.seal = nil
						return err
					}
				}
				return side.seal.checking(side.dir, mirror.Disk, func(c mirror.Checker) error { return c.Check(all[i]) })
			})
		})
	}
	s.mu.Lock()
	log := slices.Clone(k.log)
	s.mu.Unlock()
	for i := 0; i < len(log) && err == nil; i++ { // last: only a second copy that was read may take the log's place
		err = r.changes(ctx, log[i])
	}
	if err != nil {
		return err
	}
	return r.step(ctx, func() error {
		s.mu.Lock()
		base := *k.sides[k.base].point
		s.mu.Unlock()
		return r.description(base.Dir, base)
	})
}

// step calls f while the sides stand still, and then rests.
func (r *reading) step(ctx context.Context, f func() error) error {
	r.k.copying.Lock()
	r.s.mu.Lock()
	err, begun := errReplaced, time.Now()
	same := r.k.wholes == r.wholes && r.k.newest() != nil
	r.s.mu.Unlock()
	if same {
		err = f()
	}
	r.k.copying.Unlock()
	if err != nil {
		return err
	}
	return r.rest(ctx, time.Since(begun))
}

// sides checks each side that is whole, and repairs one from the other. The caller holds k.copying.
func (r *reading) sides(check func(*side, workerapi.Point) error) error {
	s, k := r.s, r.k
	on := func(side *side) error {
		s.mu.Lock()
		p := side.point
		s.mu.Unlock()
		if p == nil {
			return nil
		}
		return check(side, *p)
	}
	base, second := &k.sides[k.base], k.copy()
	bad, err, other := base, on(base), on(second)
	switch {
	case err == nil && other != nil && k.follower.reached() < 0: // an earlier point, which is about to be overwritten
		return nil
	case err == nil:
		bad, err = second, other
	case other != nil:
		return err
	}
	what := damageIn(err)
	if what == "" || !k.follower.repair(bad, r.ring, what) {
		return err
	}
	if err := on(bad); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.lost == nil {
		r.repaired = append(r.repaired, what)
	}
	return nil
}

// changes reads one entry of the log. If that is damaged, the second copy takes its place or the log ends before it.
func (r *reading) changes(ctx context.Context, c changes) error {
	s, k, begun := r.s, r.k, time.Now()
	key := r.key
	failed := c.check(key, func() error { // without a lock: the file never changes, and may only be removed
		err := r.rest(ctx, time.Since(begun))
		begun = time.Now()
		return err
	})
	return r.step(ctx, func() error {
		s.mu.Lock()
		i := slices.IndexFunc(k.log, func(now changes) bool { return now.Dir == c.Dir })
		reached := k.reachedLocked()
		if i >= 0 {
			c = k.log[i]
		}
		s.mu.Unlock()
		what := damageIn(failed)
		switch {
		case i < 0:
			return nil
		case what == "" && failed != nil:
			return failed
		case what == "":
			if c.described() {
				return nil
			}
			r.repaired = append(r.repaired, c.Dir+logState+" was missing or damaged")
			return c.write()
		case reached > i && k.follower.repair(&k.sides[k.base], key, what):
			r.repaired = append(r.repaired, what)
		default:
			k.truncateLog(i, what)
		}
		return nil
	})
}
