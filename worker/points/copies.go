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
	"drover/worker/files/mirror"
)

// A workload's second copy follows the log, so that the newest point can be restored at once. Occasionally it is
// flushed and becomes the base. The old base then catches up, and the changes that both have are removed.

const (
	olderPrefix = "older-"
	sizeEvery   = time.Minute // how often the size of a point is measured
	// The log is folded once it reaches both leastLog bytes and 1/logPart of the point. At maxLogs times that size the
	// copy cannot keep up, and the next point is sent whole.
	leastLog = 64 << 20
	logPart  = 2
	maxLogs  = 4
)

var (
	errInUse = errors.New("the copy is being restored from")
	errBase  = errors.New("the base of the changes cannot be used")
	errNoKey = errors.New("the key of the changes is not known yet")
)

// follower keeps a workload's second copy up to date with the log, and repairs either copy from the other.
type follower struct {
	s *Store
	k *kept

	// guarded by kept.copying
	measuredAt time.Time     // when the size of a side was last measured, which is slow
	copyTime   time.Duration // how long the last full copy of a side took
	replayTime time.Duration // how long replaying the changes since the base took

	// guarded by Store.mu
	running bool // the background task exists
	pending bool // the task must make another pass
	// noRoom is why the disk cannot take the second copy, or nil. Changes are refused meanwhile: no restore could use them.
	noRoom error
}

// wake updates a workload's second copy in the background.
func (f *follower) wake() {
	s, k := f.s, f.k
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.pending = true; f.running || s.ctx.Err() != nil {
		return
	}
	f.running = true
	s.tasks.Go(func() {
		for f.hasWork() {
			k.copying.Lock()
			err := f.bringNewest()
			f.noteRoom(err)
			k.last.setDeadlines()
			k.last.packOne()
			k.copying.Unlock()
			if err != nil && !errors.Is(err, errInUse) && !errors.Is(err, errNoKey) { // for these two it is called again
				s.warn("the second copy of a workload's restore points could not be brought up to date; it is tried again with the next point", "dir", k.dir, "error", err)
			}
		}
	})
}

// noteRoom sets noRoom from the result of an attempt to update the second copy.
func (f *follower) noteRoom(err error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	if f.noRoom = nil; lacksRoom(err) {
		f.noRoom = err
	}
}

func lacksRoom(err error) bool {
	return errs.KindOf(err) == errs.Refused || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
}

// hasWork reports whether the background task must make another pass. If not, it marks the task as ended.
func (f *follower) hasWork() bool {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	f.running = f.pending && f.s.ctx.Err() == nil
	f.pending = false
	return f.running
}

// bringNewest replays the log onto the second copy, up to the newest point that is not apart (see doc.go). It offers
// each point to the history, and folds the log if it is long. The caller holds kept.copying.
func (f *follower) bringNewest() error {
	s, k := f.s, f.k
	s.mu.Lock()
	base, n, key, damaged := k.sides[k.base].point, k.shared(), k.key, k.damagedLocked()
	s.mu.Unlock()
	if base == nil || damaged || base.Apart && n == 0 { // the second copy has the last point that is not
		return nil
	}
	for at := max(0, f.reached()); at <= n; at++ { // one after the other: the rule may want each
		if err := f.bring(at, key); err != nil {
			return err
		}
		k.history.applyRule(at)
	}
	s.mu.Lock()
	enough := k.logged() >= k.fullLog()
	s.mu.Unlock()
	if !enough {
		return nil
	}
	return f.fold(key)
}

// reached returns how many entries of the log the second copy contains, or -1 if it must be copied from the base again.
func (f *follower) reached() int {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.k.reachedLocked()
}

// reachedLocked is follower.reached for a caller that holds Store.mu.
func (k *kept) reachedLocked() int {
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
func (f *follower) bring(n int, key *atrest.Key) error {
	err := f.advance(n, key)
	if errors.Is(err, errCopy) {
		f.s.warn("the second copy of a workload's restore points is made anew", "dir", f.k.dir, "error", err)
		err = f.advance(n, key)
	}
	return err
}

// errCopy says that intact changes did not fit the second copy, which is therefore given up.
var errCopy = errors.New("the changes do not fit the second copy")

// advance is one attempt of bring.
func (f *follower) advance(n int, key *atrest.Key) error {
	s, k := f.s, f.k
	s.mu.Lock()
	from, base, to := k.sides[k.base].dir, *k.sides[k.base].point, k.copy()
	has, todo := k.reachedLocked(), slices.Clone(k.log[:n])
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
	if err := errors.Join(k.setAside(to), k.last.preserve(to)); err != nil {
		return err
	}
	s.setPoint(to, nil)
	anew := has < 0 || has > n
	if anew {
		to.seal = nil
		begun := time.Now()
		if err := copyPoint(s.ctx, from, to.dir, base.Bytes); err != nil {
			return err
		}
		has, f.copyTime, f.replayTime = 0, time.Since(begun), 0
		s.setPoint(to, &base)
	} else if err := breakPoint(to.dir); err != nil {
		return err
	}
	defer func(begun time.Time) { f.replayTime += time.Since(begun) }(time.Now())
	for i, c := range todo[has:] {
		s.setPoint(to, nil)
		before := base
		if has+i > 0 {
			before = todo[has+i-1].Point
		}
		if err := c.replay(s.ctx, to, before, key); err != nil {
			return f.diagnose(has+i, anew, key, err)
		}
		s.setPoint(to, &c.Point)
		f.measure(to.dir)
	}
	return nil
}

// diagnose finds out why entry i of the log could not be replayed: the entry, the second copy or the base may be
// damaged. anew is true if the second copy was just copied from the base. It records any damage, and returns the error
// for bring.
func (f *follower) diagnose(i int, anew bool, key *atrest.Key, err error) error {
	s, k := f.s, f.k
	if s.ctx.Err() != nil || errors.Is(err, errNoKey) || lacksRoom(err) {
		return err
	}
	s.mu.Lock()
	c, base := k.log[i], *k.sides[k.base].point
	s.mu.Unlock()
	if failed := c.check(key, s.ctx.Err); damageIn(failed) != "" {
		k.truncateLog(i, damageIn(failed))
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
		k.notebook.markDamaged(newestName, what)
		return errors.Join(failed, errBase)
	}
	if s.ctx.Err() == nil {
		k.truncateLog(i, "its changes cannot be applied: "+err.Error())
	}
	return err
}

// setPoint records which point a side holds, nil for none.
func (s *Store) setPoint(side *side, p *workerapi.Point) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if side.point = nil; p != nil {
		side.point = new(*p)
		side.point.Dir = side.dir
	}
}

// measure updates kept.bytes from the size of a side, at most once in sizeEvery.
func (f *follower) measure(dir string) {
	if time.Since(f.measuredAt) < sizeEvery {
		return
	}
	bytes := sized(dir)
	f.measuredAt = time.Now()
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	f.k.bytes = bytes
}

// truncateLog ends the log after n changes, because the next one cannot be used. The files stay until another point has come.
func (k *kept) truncateLog(n int, why string) {
	k.s.mu.Lock()
	if k.latest = *k.newest(); k.lost == nil {
		k.lost = new(k.latest)
	}
	k.lost.Damage, k.log = why, k.log[:n:n]
	k.s.mu.Unlock()
	k.s.log.Error("the newest restore points are damaged", "dir", k.dir, "error", why)
	k.notebook.update(newestName, func(f *finding) { f.Again = true })
}

func (s *Store) removeChanges(all []changes) {
	for _, c := range all {
		if err := c.remove(); err != nil {
			s.warn("cannot remove a restore point's changes", "file", c.Dir, "error", err)
		}
	}
}

// rebase flushes the second copy to the disk, if it is newer than the base, and makes it the base. It returns the log
// entries that the new base contains, whose files the caller removes. The caller holds kept.copying.
func (f *follower) rebase() ([]changes, error) {
	s, k := f.s, f.k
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
func (f *follower) settle(key *atrest.Key) error {
	f.s.mu.Lock()
	n := f.k.shared()
	if f.k.key != nil {
		key = f.k.key
	}
	f.s.mu.Unlock()
	if n == 0 {
		return nil
	}
	if err := f.bring(n, key); err != nil {
		return err
	}
	done, err := f.rebase()
	f.s.removeChanges(done)
	return err
}

// fold makes the second copy the base, and updates the old base by replaying or copying, whichever is faster. A
// recovery waits for it. The caller holds k.copying.
func (f *follower) fold(key *atrest.Key) error {
	s := f.s
	done, err := f.rebase()
	if err != nil {
		return err
	}
	defer s.removeChanges(done)
	if len(done) > 0 && f.copyTime < f.replayTime {
		return f.bring(0, key)
	}
	f.replayTime = 0
	to := f.k.copy()
	if len(done) == 0 || !to.use.TryLock() { // it is copied anew when nobody restores from it any more
		return nil
	}
	defer to.use.Unlock()
	s.mu.Lock()
	before := *to.point
	s.mu.Unlock()
	s.setPoint(to, nil)
	if err := breakPoint(to.dir); err != nil {
		return err
	}
	for _, c := range done {
		if err := c.replay(s.ctx, to, before, key.For(keyOf(to.dir))); err != nil {
			return err
		}
		before = c.Point
	}
	s.setPoint(to, &done[len(done)-1].Point)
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
	if err := checkDiskSpace(size, to); err != nil {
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

// checkDiskSpace fails if the file system of the directory to has fewer than size bytes free.
func checkDiskSpace(size int64, to string) error {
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
