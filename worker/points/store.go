package points

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	"drover/internal/schedule"
	workerapi "drover/worker/api"
)

// Store keeps the restore points that other hosts send. All methods may be called from several goroutines.
type Store struct {
	// Limit caps the disk bytes of all points; 0 allows all but a reserve. Set it before the first call.
	Limit int64
	// Host is this host's name, and Credentials the file that describes its buckets. Set them before the first call.
	Host, Credentials string

	dir   string
	log   *slog.Logger
	ctx   context.Context // ends with Close
	end   context.CancelFunc
	tasks sync.WaitGroup
	// write marks a point complete on the disk. It is writePoint, except in tests.
	write    func(dir string, p workerapi.Point) error
	verifier verifier
	// keepRemains is resumesWithin, except in tests.
	keepRemains time.Duration

	noting sync.Mutex // held while a workload's history.json is written; taken before mu

	mu  sync.Mutex
	all map[string]*kept // by workload
}

// kept holds the points of one workload. The newest point is a base, which is a complete copy on the disk, plus a log of
// the changes that have arrived since. Everything else is the job of one of its parts.
type kept struct {
	s   *Store
	dir string

	follower follower   // applies the log to a second copy
	history  history    // saves, packs and removes older points
	last     lastPoints // protects the last point of each earlier tree from removal
	uploader uploader   // copies points off-site
	notebook notebook   // stores the results of verification

	// handover is held while the points leave this host, and read-locked while another host's arrive. It is taken first.
	// Without it, two hosts could each drop a point because the other has it.
	handover sync.RWMutex
	// turn is the lock for receiving or removing points.
	turn chan struct{}
	// copying is the lock for changing the sides or shortening the log, taken after turn. Blocking on a side's use lock
	// requires both.
	copying sync.Mutex

	// guarded by Store.mu
	condition
	sides  [2]side
	wholes int       // counts the points that have arrived as complete copies, rather than as changes
	base   int       // the index of the side that is the base; its point is nil until one has arrived
	log    []changes // from the base on, the oldest first
	older  []workerapi.Point
	keep   *retention.Rule // which points stay besides the newest; nil if unknown
	asked  workerapi.Point // the last point to which keep was applied
	latest workerapi.Point // the end of the log when it was loaded or truncated: a newest point before it has lost changes
	bytes  int64           // the disk usage of one side
	key    *atrest.Key     // decrypts the sides and the log; nil until an offer or Unlock brings it
	// waiting counts the restores that wait for copying. No older point is saved meanwhile, and stop cancels one in
	// progress.
	waiting int
	stop    context.CancelFunc
	// trials and untriedSince are described in trial.go. endTrial cancels the last trial, and waits for its end. It may be nil.
	trials       trials
	untriedSince time.Time
	endTrial     func()
	// stopRemoval cancels the last removeRemainsAfter. It may be nil.
	stopRemoval context.CancelFunc
}

// newKept returns the empty state of a workload's points. It does not touch the disk.
func newKept(s *Store, name string) *kept {
	dir := filepath.Join(s.dir, name)
	k := &kept{s: s, dir: dir, turn: make(chan struct{}, 1)}
	k.sides[0].dir, k.sides[1].dir = filepath.Join(dir, "a"), filepath.Join(dir, "b")
	k.follower = follower{s: s, k: k}
	k.history = newHistory(s, k, name)
	k.last = lastPoints{s: s, k: k}
	k.uploader = uploader{s: s, k: k}
	k.notebook = notebook{s: s, k: k}
	return k
}

// side is one of the two directories, "a" and "b", that hold a complete copy of a workload's recent state. One is the
// base, and the other, the second copy, follows the log. They swap roles when the log is folded.
type side struct {
	dir string
	// use is read-locked to restore from the side, and write-locked to change it.
	use sync.RWMutex
	// point is the point that the side holds; nil while it is incomplete. Guarded by Store.mu.
	point *workerapi.Point
	seal  *seal // nil until it is needed; guarded by copying
}

// OpenStore opens the store in dir, creating it if needed, and removes incomplete points.
func OpenStore(dir string, log *slog.Logger) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make the directory of restore points: %w", err)
	}
	s := &Store{dir: dir, log: log, all: map[string]*kept{}, write: writePoint, keepRemains: resumesWithin}
	s.verifier = verifier{s: s}
	s.ctx, s.end = context.WithCancel(context.Background())
	names, err := os.ReadDir(dir)
	if err != nil {
		return nil, errs.New(errs.Failed, "list the restore points: %w", err)
	}
	for _, n := range names {
		if n.IsDir() && workload.ValidName("service", n.Name()) == nil {
			k := s.of(n.Name())
			k.load()
			k.removeRemains()
		} else if strings.HasPrefix(n.Name(), droppedPrefix) {
			s.remove(filepath.Join(dir, n.Name()))
		}
	}
	return s, nil
}

// Close stops background work and flushes the newest points as bases, so that a restart need not replay their changes.
func (s *Store) Close() {
	s.mu.Lock()
	s.end() // no task is begun from here on
	s.mu.Unlock()
	s.tasks.Wait()
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.all))
	s.mu.Unlock()
	for _, k := range all {
		k.copying.Lock()
		done, err := k.follower.rebase()
		if err != nil {
			s.log.Warn("a restore point stays in parts on the disk", "dir", k.dir, "error", err)
		}
		s.removeChanges(done)
		k.copying.Unlock()
	}
}

// of returns the state of a workload's points, creating it if needed.
func (s *Store) of(name string) *kept {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.all[name]
	if k == nil {
		k = newKept(s, name)
		s.all[name] = k
	}
	return k
}

// load reads a workload's points from the disk, and removes incomplete ones.
func (k *kept) load() {
	for i := range k.sides {
		side, other := &k.sides[i], k.sides[1-i].dir
		if p, ok := k.loadPoint(side.dir, func() bool { return spareSide(side.dir, other) }); ok {
			side.point = &p
		}
	}
	if a, b := k.sides[0].point, k.sides[1].point; a == nil || b != nil && compare(*b, *a) > 0 {
		k.base = 1
	}
	older, _ := filepath.Glob(filepath.Join(k.dir, olderPrefix+"*"))
	for _, dir := range older {
		if p, ok := k.loadPoint(dir, func() bool { return unfinished(dir) }); ok {
			k.older = append(k.older, p)
		}
	}
	aside, _ := filepath.Glob(filepath.Join(k.dir, unreadablePrefix+"*"))
	for _, dir := range aside {
		k.keepUnreadable(workerapi.Point{Dir: dir}, errors.New("it was set aside"))
	}
	k.loadLog()
	k.history.load()
	k.unreadable = slices.DeleteFunc(k.unreadable, func(p workerapi.Point) bool { // that of a packed point is made again
		return slices.ContainsFunc(k.older, func(q workerapi.Point) bool { return q.Dir == p.Dir })
	})
	k.rankUnreadable()
	k.last.load()
	k.notebook.load()
}

// Formats of points. docs/compatibility.md lists them.
const (
	plainFormat     = 1
	encryptedFormat = 2
	packedFormat    = 3
)

// newest returns the newest point, nil if there is none. Store.mu is held.
func (k *kept) newest() *workerapi.Point {
	if n := len(k.log); n > 0 {
		return &k.log[n-1].Point
	}
	return k.sides[k.base].point
}

// copy returns the side that follows the base. Store.mu is held, or copying.
func (k *kept) copy() *side { return &k.sides[1-k.base] }

// compare orders points.
func compare(a, b workerapi.Point) int {
	return a.Compare(b)
}

// points returns a workload's points, newest first: any that are still apart, the newest that is not, and the retained
// older ones. The caller holds Store.mu.
func (k *kept) points() (all []workerapi.Point) {
	i := len(k.log) - 1
	for ; i >= 0 && k.log[i].Apart; i-- {
		all = append(all, k.log[i].Point)
	}
	base, second := k.sides[k.base].point, k.copy().point
	switch {
	case i >= 0:
		p := k.log[i].Point
		p.Dir = k.copy().dir
		all = append(all, p)
	case base != nil:
		all = append(all, *base)
		if base.Apart && second != nil {
			all = append(all, *second)
		}
	}
	for i := range all {
		f := k.findings[newestName]
		all[i].Verified, all[i].Damage, all[i].Reading = f.Verified, f.Damage, k.read[newestName]
	}
	for _, p := range k.older {
		p.Reading = k.read[filepath.Base(p.Dir)]
		all = append(all, p)
	}
	slices.SortStableFunc(all, func(a, b workerapi.Point) int { // of two copies, an intact one comes first
		return cmp.Or(compare(b, a), cmp.Compare(min(1, len(a.Damage)), min(1, len(b.Damage))))
	})
	return slices.CompactFunc(all, func(a, b workerapi.Point) bool { return compare(a, b) == 0 })
}

// Points lists the points of a workload, the newest first.
func (s *Store) Points(name string) []workerapi.Point {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.all[name]; k != nil {
		return k.resumableLocked(k.listedLocked())
	}
	return nil
}

// Summary summarises the stored points of each workload.
func (s *Store) Summary() (out []workerapi.KeptPoints) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, k := range s.all {
		all := k.listedLocked()
		if len(all) == 0 {
			continue
		}
		newest := all[max(0, slices.IndexFunc(all, func(p workerapi.Point) bool { return !p.Apart }))]
		sum := workerapi.KeptPoints{Workload: name, Epoch: newest.Epoch, Number: newest.Number, Newest: newest.Time, Apart: newest.Apart, Count: len(all)}
		sum.Order, sum.KeyID, sum.Started, sum.Branch = newest.Order, newest.KeyID, newest.Started, newest.Branch
		sum.Evicted, sum.Offsite = k.history.notes.Evicted, k.history.notes.Offsite
		for _, p := range all {
			sum.Bytes, sum.Until = sum.Bytes+p.Bytes, schedule.Later(sum.Until, p.Until)
		}
		sum.Trial = k.trialLocked(newest)
		s.verifier.summarizeLocked(k, &sum, newest, all)
		out = append(out, sum)
	}
	slices.SortFunc(out, func(a, b workerapi.KeptPoints) int { return strings.Compare(a.Workload, b.Workload) })
	return out
}

// Use locks the point that Points listed at dir against changes until release is called, and returns its actual
// directory. It fails if the point is gone, and returns a directory outside the store unchanged. secret is the
// workload's key, needed if changes must be replayed first.
func (s *Store) Use(dir string, secret keyring.Secret) (at string, release func(), err error) {
	if filepath.Dir(filepath.Dir(dir)) != filepath.Clean(s.dir) {
		return dir, func() {}, nil
	}
	gone := errs.New(errs.Conflict, "the restore point in %s is just being replaced by a newer one", dir).WithNext("try again")
	s.mu.Lock()
	k := s.all[filepath.Base(filepath.Dir(dir))]
	s.mu.Unlock()
	if k == nil {
		return "", nil, gone
	}
	s.mu.Lock()
	err = k.unusableLocked(dir)
	s.mu.Unlock()
	if err != nil {
		return "", nil, err
	}
	if isOlder(dir) {
		return k.history.open(dir, secret)
	}
	s.mu.Lock()
	side, ready := k.holds(dir)
	if ready && side.use.TryRLock() {
		s.mu.Unlock()
		return side.dir, k.releaseFunc(side), nil
	}
	if k.waiting++; k.stop != nil {
		k.stop()
	}
	endTrial := k.endTrial
	s.mu.Unlock()
	if endTrial != nil {
		endTrial()
	}
	k.copying.Lock()
	defer k.copying.Unlock()
	s.mu.Lock()
	k.waiting--
	n, base := k.leads(dir), k.sides[k.base].dir
	s.mu.Unlock()
	if n > 0 {
		key, err := KeyFor(base, secret)
		if p, _ := k.pointIn(base); key == nil {
			if damage := checkIdentity(base, p, secret); damageIn(damage) != "" {
				k.notebook.markDamaged(newestName, damageIn(damage))
				err = damage
			}
		}
		if err == nil {
			err = k.follower.bring(n, key)
		}
		if errors.Is(err, errInUse) {
			err = gone
		}
		if err != nil {
			return "", nil, Reported(err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if side, ready = k.holds(dir); !ready || !side.use.TryRLock() {
		return "", nil, gone
	}
	return side.dir, k.releaseFunc(side), nil
}

// leads returns the number of changes up to the point that Points lists at dir, or 0 if that is a side's own point. The
// caller holds Store.mu.
func (k *kept) leads(dir string) int {
	if dir == k.sides[k.base].dir {
		return 0
	}
	if i := slices.IndexFunc(k.log, func(c changes) bool { return c.Dir == dir }); i >= 0 {
		return i + 1
	}
	return k.shared()
}

// holds returns the side for the point in dir, and whether the side already has that point. The caller holds Store.mu.
func (k *kept) holds(dir string) (*side, bool) {
	if dir == k.sides[k.base].dir {
		return &k.sides[k.base], k.sides[k.base].point != nil
	}
	n := k.leads(dir)
	return k.copy(), k.copy().point != nil && (n == 0 || k.reachedLocked() == n)
}

// releaseFunc returns the function that ends a restore's use of a side.
func (k *kept) releaseFunc(side *side) func() {
	return func() {
		side.use.RUnlock()
		k.follower.wake()
	}
}

// take acquires the lock kept.turn, or fails when ctx ends.
func (k *kept) take(ctx context.Context) (done func(), err error) {
	select {
	case k.turn <- struct{}{}:
		return func() { <-k.turn }, nil
	case <-ctx.Done():
		return nil, errs.New(errs.KindOf(ctx.Err()), "the restore points in %s are in use: %w", k.dir, ctx.Err())
	}
}

// sized returns how much a directory takes on the disk.
func sized(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && unix.Lstat(path, &st) == nil {
			bytes += st.Blocks * 512
		}
		return nil // what cannot be read is not counted
	})
	return bytes
}
