package points

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/mirror"
)

// A workload's second copy follows the log, so that the newest point can be restored at once. Occasionally it is
// flushed and becomes the base. The old base then catches up, and the changes that both have are removed.

const (
	olderPrefix = "older-"
	sizeEvery   = time.Minute // the size of a point is looked at again after that
	// The log is folded once it reaches both leastLog bytes and 1/logPart of the point. At mostLogs times that size the
	// copy cannot keep up, and the next point is sent whole.
	leastLog = 64 << 20
	logPart  = 2
	mostLogs = 4
)

var (
	errInUse = errors.New("the copy is being restored from")
	errBase  = errors.New("the base of the changes cannot be used")
	errNoKey = errors.New("the key of the changes is not known yet")
)

// follow updates a workload's second copy in the background.
func (s *Store) follow(k *kept) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.again = true; k.copier || s.ctx.Err() != nil {
		return
	}
	k.copier = true
	s.tasks.Go(func() {
		for s.mustFollow(k) {
			k.copying.Lock()
			err := s.bringNewest(k)
			s.timeLast(k)
			s.packLast(k)
			k.copying.Unlock()
			if err != nil && !errors.Is(err, errInUse) && !errors.Is(err, errNoKey) { // for these two it is called again
				s.warn("the second copy of a workload's restore points could not be brought up to date; it is tried again with the next point", "dir", k.dir, "error", err)
			}
		}
	})
}

func (s *Store) mustFollow(k *kept) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	k.copier = k.again && s.ctx.Err() == nil
	k.again = false
	return k.copier
}

// bringNewest brings the second copy to the newest point that is not apart, and keeps older points by the rule.
// k.copying is held.
func (s *Store) bringNewest(k *kept) error {
	s.mu.Lock()
	base, n, key, damaged := k.sides[k.base].point, k.shared(), k.key, k.damagedLocked()
	s.mu.Unlock()
	if base == nil || damaged || base.Apart && n == 0 { // the second copy has the last point that is not
		return nil
	}
	for at := max(0, s.reached(k)); at <= n; at++ { // one after the other: the rule may want each
		if err := s.bring(k, at, key); err != nil {
			return err
		}
		s.keepOlder(k, at)
	}
	s.mu.Lock()
	enough := k.logged() >= k.fullLog()
	s.mu.Unlock()
	if !enough {
		return nil
	}
	return s.fold(k, key)
}

// reached returns how many of the changes the second copy has, -1 if it has to be made anew.
func (s *Store) reached(k *kept) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return k.reached()
}

// reached is Store.reached with Store.mu held.
func (k *kept) reached() int {
	has := k.copy().point
	if has == nil {
		return -1
	}
	if compare(*has, *k.sides[k.base].point) == 0 {
		return 0
	}
	if i := slices.IndexFunc(k.log, func(c changes) bool { return compare(c.Point, *has) == 0 }); i >= 0 {
		return i + 1
	}
	return -1
}

// bring updates the second copy to the base plus the first n changes. The caller holds k.copying.
func (s *Store) bring(k *kept, n int, key *atrest.Key) error {
	err := s.advance(k, n, key)
	if errors.Is(err, errCopy) {
		s.warn("the second copy of a workload's restore points is made anew", "dir", k.dir, "error", err)
		err = s.advance(k, n, key)
	}
	return err
}

// errCopy says that intact changes did not fit the second copy, which is therefore given up.
var errCopy = errors.New("the changes do not fit the second copy")

// advance is one attempt of bring.
func (s *Store) advance(k *kept, n int, key *atrest.Key) error {
	s.mu.Lock()
	from, base, to := k.sides[k.base].dir, *k.sides[k.base].point, k.copy()
	has, todo := k.reached(), slices.Clone(k.log[:n])
	s.mu.Unlock()
	if has == n {
		return nil
	}
	if key = key.For(keyOf(from)); n > 0 && keyOf(from) != key.ID() {
		return errNoKey
	}
	if !to.use.TryLock() {
		return errInUse
	}
	defer to.use.Unlock()
	if err := errors.Join(s.setAside(k, to), s.keepLast(k, to)); err != nil {
		return err
	}
	s.has(to, nil)
	anew := has < 0 || has > n
	if anew {
		to.seal = nil
		begun := time.Now()
		if err := copyPoint(s.ctx, from, to.dir, base.Bytes); err != nil {
			return err
		}
		has, k.copied, k.replayed = 0, time.Since(begun), 0
		s.has(to, &base)
	} else if err := breakPoint(to.dir); err != nil {
		return err
	}
	defer func(begun time.Time) { k.replayed += time.Since(begun) }(time.Now())
	for i, c := range todo[has:] {
		s.has(to, nil)
		before := base
		if has+i > 0 {
			before = todo[has+i-1].Point
		}
		if err := c.replay(s.ctx, to, before, key); err != nil {
			return s.blame(k, has+i, anew, key, err)
		}
		s.has(to, &c.Point)
		s.measure(k, to.dir)
	}
	return nil
}

// blame finds out why the change at index i of the log could not be replayed, on a copy that was just made anew or not.
// It notes damage, and returns the error for bring.
func (s *Store) blame(k *kept, i int, anew bool, key *atrest.Key, err error) error {
	if s.ctx.Err() != nil || errors.Is(err, errNoKey) || errs.KindOf(err) == errs.Refused || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return err
	}
	s.mu.Lock()
	c, base := k.log[i], *k.sides[k.base].point
	s.mu.Unlock()
	if failed := c.check(key, s.ctx.Err); damageIn(failed) != "" {
		s.cut(k, i, damageIn(failed))
		return failed
	}
	if !anew {
		return errors.Join(errCopy, err)
	}
	failed := checkIdentity(base.Dir, base, key.Secret())
	if failed == nil {
		failed = check(s.ctx, base.Dir, key, mirror.Blocks)
	}
	if what := damageIn(failed); what != "" {
		s.condemn(k, newestName, what)
		return errors.Join(failed, errBase)
	}
	if s.ctx.Err() == nil {
		s.cut(k, i, "its changes cannot be applied: "+err.Error())
	}
	return err
}

// has notes which point a side has, nil for none.
func (s *Store) has(side *side, p *workerapi.Point) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if side.point = nil; p != nil {
		side.point = new(*p)
		side.point.Dir = side.dir
	}
}

// measure looks now and then how much a copy takes.
func (s *Store) measure(k *kept, dir string) {
	if time.Since(k.looked) < sizeEvery {
		return
	}
	bytes := sized(dir)
	k.looked = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	k.bytes = bytes
}

// cut ends the log after n changes, because the next one cannot be used. The files stay until another point has come.
func (s *Store) cut(k *kept, n int, why string) {
	s.mu.Lock()
	if k.latest = *k.newest(); k.lost == nil {
		k.lost = new(k.latest)
	}
	k.lost.Damage, k.log = why, k.log[:n:n]
	s.mu.Unlock()
	s.log.Error("the newest restore points are damaged", "dir", k.dir, "error", why)
	s.find(k, newestName, func(f *finding) { f.Again = true })
}

func (s *Store) removeChanges(all []changes) {
	for _, c := range all {
		if err := c.remove(); err != nil {
			s.warn("cannot remove a restore point's changes", "file", c.Dir, "error", err)
		}
	}
}

// rebase puts the second copy on the disk, if it is newer than the base, and makes it the base. It returns the changes
// that the old one lacks, which are the caller's to remove. k.copying is held.
func (s *Store) rebase(k *kept) ([]changes, error) {
	s.mu.Lock()
	to, n, p := k.copy(), 0, workerapi.Point{}
	for i, c := range k.log {
		if to.point != nil && !c.Apart && compare(c.Point, *to.point) == 0 {
			n, p = i+1, *to.point
		}
	}
	s.mu.Unlock()
	if n == 0 {
		return nil, nil
	}
	if err := s.write(to.dir, p); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	done := k.log[:n:n]
	k.base, k.log = 1-k.base, slices.Clone(k.log[n:])
	return done, nil
}

// settle makes the newest point that is not apart a complete side on disk. key decrypts the changes if the store does
// not have their key. The caller holds k.copying.
func (s *Store) settle(k *kept, key *atrest.Key) error {
	s.mu.Lock()
	n := k.shared()
	if k.key != nil {
		key = k.key
	}
	s.mu.Unlock()
	if n == 0 {
		return nil
	}
	if err := s.bring(k, n, key); err != nil {
		return err
	}
	done, err := s.rebase(k)
	s.removeChanges(done)
	return err
}

// fold makes the second copy the base, and updates the old base by replaying or copying, whichever is faster. A
// recovery waits for it. The caller holds k.copying.
func (s *Store) fold(k *kept, key *atrest.Key) error {
	done, err := s.rebase(k)
	if err != nil {
		return err
	}
	defer s.removeChanges(done)
	if len(done) > 0 && k.copied < k.replayed {
		return s.bring(k, 0, key)
	}
	k.replayed = 0
	to := k.copy()
	if len(done) == 0 || !to.use.TryLock() { // it is copied anew when nobody restores from it any more
		return nil
	}
	defer to.use.Unlock()
	s.mu.Lock()
	before := *to.point
	s.mu.Unlock()
	s.has(to, nil)
	if err := breakPoint(to.dir); err != nil {
		return err
	}
	for _, c := range done {
		if err := c.replay(s.ctx, to, before, key.For(keyOf(to.dir))); err != nil {
			return err
		}
		before = c.Point
	}
	s.has(to, &done[len(done)-1].Point)
	return nil
}

// applyTo makes changes to the directory of a point with that key.
func applyTo(ctx context.Context, dir string, key *atrest.Key, changes io.Reader) error {
	return (*seal)(nil).apply(ctx, dir, key, changes)
}

// apply is applyTo, and notes the changes in the seal's inventory. s may be nil.
func (s *seal) apply(ctx context.Context, dir string, key *atrest.Key, changes io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	in, end, err := decompressed(changes)
	if err != nil {
		return err
	}
	defer end()
	open := func(c mirror.Copy) (mirror.Volume, error) {
		v, err := openPart(root, c.Number, key)
		if s != nil {
			v.Inventory = s.inventory
		}
		return v, err
	}
	for {
		if _, err := in.Peek(1); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := mirror.Apply(ctx, in, open); err != nil {
			return err
		}
	}
}

// copyPoint copies a point's directory, except the state file that marks it complete.
func copyPoint(ctx context.Context, from, to string, size int64) error {
	if err := beginPoint(to); err != nil {
		return err
	}
	if err := hasRoom(size, to); err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	args := []string{"--archive", "--reflink=auto", "--target-directory", to, "--"}
	for _, e := range entries {
		if !isState(e.Name()) { // it may just be written
			args = append(args, filepath.Join(from, e.Name()))
		}
	}
	if out, err := exec.CommandContext(ctx, "cp", args...).CombinedOutput(); err != nil { // blocks are shared where the file system can
		return fmt.Errorf("copy %s to %s: %w: %s", from, to, err, out[:min(len(out), 500)])
	}
	return nil
}

// hasRoom refuses to copy a point for which there is no room.
func hasRoom(size int64, to string) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(to, &disk); err != nil {
		return err
	}
	if free := int64(disk.Bavail) * disk.Bsize; free < size {
		return errs.New(errs.Refused, "a further copy of %d MB has no room on %s, where %d MB are free", size/1e6, to, free/1e6).
			WithNext("free some there, or protect it on another host")
	}
	return nil
}

// warn says what has gone wrong in the background, unless that is because the store is being closed.
func (s *Store) warn(what string, args ...any) {
	if s.ctx.Err() == nil {
		s.log.Warn(what, args...)
	}
}
