package points

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// The newest point is on the disk twice: as the base with the log, and as the second copy. Damage to one is repaired from
// the other. If that fails the point is listed as damaged, and the source is asked for a whole one. Nothing is removed
// because it is damaged.

// unreadablePrefix begins the name of a side that had to make room although it could not be read.
const unreadablePrefix = "unreadable-"

// keepUnreadable lists a directory whose description cannot be read. p is as much as is known.
func (k *kept) keepUnreadable(p workerapi.Point, why error) {
	k.s.log.Error("a restore point cannot be read, and is kept as it is", "dir", p.Dir, "error", why)
	if name := filepath.Base(k.dir); p.Workload != name {
		p = workerapi.Point{Workload: name, Dir: p.Dir}
	}
	p.Damage = "cannot read " + p.Dir + ": " + why.Error()
	k.unreadable = append(k.unreadable, p)
}

// rankUnreadable lists an unreadable side as the newest point, unless the log shows that it is not. Otherwise a recovery
// would go back to an older one without a word. It is for loading the store.
func (k *kept) rankUnreadable() {
	all := k.points()
	if len(all) == 0 || len(k.log) > 0 || k.lost != nil {
		return
	}
	for i, p := range k.unreadable {
		if p.Time.IsZero() && (p.Dir == k.sides[0].dir || p.Dir == k.sides[1].dir) {
			p.Epoch, p.Number, p.Order, p.Source, p.Time = all[0].Epoch, all[0].Number, all[0].Order, all[0].Source, all[0].Time.Add(time.Second)
			k.unreadable[i] = p
		}
	}
}

// setAside renames a side that is about to be overwritten, if it could not be read. The changes that may follow it go
// with it. The caller holds k.copying.
func (k *kept) setAside(side *side) error {
	k.s.mu.Lock()
	defer k.s.mu.Unlock()
	i := slices.IndexFunc(k.unreadable, func(p workerapi.Point) bool { return p.Dir == side.dir })
	if i < 0 {
		return nil
	}
	aside := filepath.Join(k.dir, unreadablePrefix+strconv.FormatInt(time.Now().UnixNano(), 10))
	if err := os.Rename(side.dir, aside); errors.Is(err, os.ErrNotExist) { // somebody has removed it
		k.unreadable = slices.Delete(k.unreadable, i, i+1)
		return nil
	} else if err != nil {
		return err
	}
	k.unreadable[i].Dir, k.unreadable[i].Damage = aside, "cannot read "+aside+", which was "+filepath.Base(side.dir)
	if k.lost != nil {
		for _, path := range k.orphansLocked() {
			if err := os.Rename(path, filepath.Join(aside, filepath.Base(path))); err != nil {
				return err
			}
		}
	}
	return durable.Sync(k.dir)
}

// listedLocked returns all points with those that cannot be read, the newest first.
func (k *kept) listedLocked() []workerapi.Point {
	all := k.last.timedLocked(k.points())
	bad := slices.Clone(k.unreadable)
	if k.lost != nil && !slices.ContainsFunc(all, func(p workerapi.Point) bool { return compare(p, *k.lost) >= 0 }) {
		bad = append(bad, *k.lost)
	}
	all = append(all, bad...)
	slices.SortStableFunc(all, func(a, b workerapi.Point) int { return compare(b, a) })
	return all
}

// unusableLocked returns the error for a listed directory that has no point to try, or nil.
func (k *kept) unusableLocked(dir string) error {
	if k.lost != nil && k.lost.Dir == dir {
		return workerapi.Damaged(k.lost.Damage)
	}
	if i := slices.IndexFunc(k.unreadable, func(p workerapi.Point) bool { return p.Dir == dir }); i >= 0 {
		return workerapi.Damaged(k.unreadable[i].Damage)
	}
	return nil
}

// damagedLocked reports whether the sides are known to be damaged.
func (k *kept) damagedLocked() bool { return k.findings[newestName].Damage != "" }

// markDamaged notes that a point cannot be restored.
func (b *notebook) markDamaged(name, what string) {
	b.update(name, func(f *finding) {
		if f.Damage != what {
			b.s.log.Error("a restore point is damaged", "dir", b.k.dir, "point", name, "error", what)
		}
		f.Damage = what
	})
}

// repair replaces a damaged side from the other one, and reports whether it could. Replacing the base also removes the
// log entries that the second copy contains. what describes the damage. The caller holds kept.copying.
func (f *follower) repair(bad *side, key *atrest.Key, what string) (repaired bool) {
	s, k := f.s, f.k
	s.mu.Lock()
	second, reached, shared := k.copy(), -1, k.shared()
	if k.sides[k.base].point != nil {
		reached = k.reachedLocked()
	}
	s.mu.Unlock()
	var err error
	switch {
	case reached < 0:
		return false
	case bad == second:
		s.setPoint(second, nil)
		if err = f.bring(shared, key); err != nil && !errors.Is(err, errBase) {
			return true // the base is left, with what is intact of the log; the copy is made when that is possible
		}
	default:
		err = f.promote(reached)
	}
	if err != nil {
		return false
	}
	s.log.Warn("a damaged copy of a restore point was replaced by the other copy; check the disk", "dir", bad.dir, "error", what)
	return true
}

// promote makes the second copy, which has n changes, the base, and gives up the old one. The caller holds k.copying.
func (f *follower) promote(n int) error {
	s, k := f.s, f.k
	s.mu.Lock()
	old, p := &k.sides[k.base], *k.copy().point
	apart := n > 0 && k.log[n-1].Apart
	if n == 0 {
		p.Apart = old.point.Apart
	}
	s.mu.Unlock()
	switch {
	case apart:
		return ErrApart
	case n > 0:
		done, err := f.rebase()
		if err != nil {
			return err
		}
		defer s.removeChanges(done)
	default:
		if err := s.write(p.Dir, p); err != nil {
			return err
		}
		s.setPoint(k.copy(), &p)
		s.mu.Lock()
		k.base = 1 - k.base
		s.mu.Unlock()
	}
	s.setPoint(old, nil)
	if err := breakPoint(old.dir); err != nil {
		s.warn("a damaged copy of a restore point is still marked complete", "dir", old.dir, "error", err)
	}
	f.wake()
	return nil
}

// With calls f with the directory of the point that Points listed at dir, as Use returns it. If f meets damage, it is
// called once more on this host's other copy, if there is one. Damage that remains is noted, and returned as
// workerapi.Damaged. Unless there is an error, the caller calls release.
func (s *Store) With(dir string, secret keyring.Secret, f func(at string) error) (release func(), err error) {
	for again := true; ; again = false {
		at, release, err := s.Use(dir, secret)
		if err == nil {
			if err = s.holdsListed(dir, at, secret); err == nil {
				err = f(at)
			}
			if err == nil {
				return release, nil
			}
			release()
		}
		what := damageIn(err)
		if what == "" {
			return nil, err
		}
		if dir = s.met(dir, at, secret, what, again); dir == "" {
			return nil, Reported(err)
		}
	}
}

// met handles damage in the directory at, which Use returned for dir. It returns where the same point can be tried
// again, or "".
func (s *Store) met(dir, at string, secret keyring.Secret, what string, repair bool) string {
	k := s.keeperOf(dir)
	if k != nil && isOlder(dir) {
		k.notebook.markDamaged(filepath.Base(dir), what)
	}
	if k == nil || isOlder(dir) || at == "" {
		return ""
	}
	k.copying.Lock()
	defer k.copying.Unlock()
	bad := &k.sides[0]
	if at != bad.dir {
		bad = &k.sides[1]
	}
	s.mu.Lock()
	was := bad.point
	s.mu.Unlock()
	if was == nil { // a whole point is replacing it
		return ""
	}
	if key, _ := atrest.NewKey(secret); !repair || !k.follower.repair(bad, key, what) {
		k.notebook.markDamaged(newestName, what)
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range slices.Backward(k.points()) { // a later point may have taken its place
		if order := compare(p, *was); p.Damage == "" && (order == 0 || order > 0 && !p.Apart && !was.Apart) {
			return p.Dir
		}
	}
	return ""
}

// keeperOf returns the points among which a directory lies, nil if it is outside the store.
func (s *Store) keeperOf(dir string) *kept {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.all[filepath.Base(filepath.Dir(dir))]; k != nil && k.dir == filepath.Dir(dir) {
		return k
	}
	return nil
}

func isOlder(dir string) bool { return strings.HasPrefix(filepath.Base(dir), olderPrefix) }

// pointIn returns the point that a side or an older point's directory has.
func (k *kept) pointIn(dir string) (p workerapi.Point, listed bool) {
	k.s.mu.Lock()
	defer k.s.mu.Unlock()
	for i := range k.sides {
		if side := &k.sides[i]; side.dir == dir && side.point != nil {
			return *side.point, true
		}
	}
	if i := slices.IndexFunc(k.older, func(p workerapi.Point) bool { return p.Dir == dir }); i >= 0 {
		return k.older[i], true
	}
	return p, false
}

// holdsListed fails if the directory at, which Use returned for dir, has another point than the store believes.
func (s *Store) holdsListed(dir, at string, secret keyring.Secret) error {
	k := s.keeperOf(dir)
	if k == nil {
		return nil
	}
	if !isOlder(dir) {
		dir = at
	}
	p, listed := k.pointIn(dir)
	if !listed { // nothing would say whether it must have a seal
		return errs.New(errs.Conflict, "the restore point in %s is just being replaced", dir).WithNext("try again")
	}
	return checkIdentity(at, p, secret)
}

// Suspect is for a point whose restore has failed in a way that damage may explain. The point counts as damaged until it
// has been read, which this does.
func (s *Store) Suspect(dir, why string) {
	k, name := s.keeperOf(dir), newestName
	if k == nil {
		return
	}
	if isOlder(dir) {
		name = filepath.Base(dir)
	}
	k.notebook.markDamaged(name, why)
	r := reading{s: s, k: k, name: name, share: 1, shared: time.Now()}
	if err := r.run(s.ctx); err != nil {
		s.warn("a restore point could not be verified", "dir", k.dir, "point", name, "error", err)
	}
}
