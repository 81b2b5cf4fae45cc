package workloads

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/mirror"
	"drover/worker/tmpfs"
)

// firstTmpfs is the index among a tree's volumes of the first tmpfs that is its own; those of the next ones are lower.
const firstTmpfs = -2

// tmpfsKey is CRIU's for one of them.
func tmpfsKey(n int) string { return "drover-tmpfs-" + strconv.Itoa(n) }

// about is what the target is told of a tmpfs.
type about struct {
	tmpfs.Kind
	Last bool `json:"last,omitempty"` // nothing follows
}

// inMemory has the file systems in memory that go with a migration's tree.
type inMemory struct {
	watch *mirror.Watch // nil if files cannot be watched
	all   []carriedTmpfs
}

// carriedTmpfs is one of them. Its place in the list is its number.
type carriedTmpfs struct {
	tmpfs.Mount
	dir     *os.File // nil once the tree has it no longer
	watched bool
}

// Tmpfs implements tree.Mirrored.
func (l *lent) Tmpfs() (changed bool, err error) {
	if l.rec.Spec.Kind != workload.Run && !l.rec.Spec.IsContainer() {
		return false, nil // an adopted tree's mounts are the host's
	}
	l.mirror()                  // what is found belongs to it
	pids, _ := l.group().Pids() // a tree without a cgroup has ended
	here, err := l.ownTmpfs(pids)
	if err != nil {
		return false, errs.New(errs.KindOf(err), "look at what workload %s has mounted: %w", l.e.name, err)
	}
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	if l.e.inMemory == nil {
		l.e.inMemory = l.h.newInMemory(l.e.name)
	}
	return l.e.inMemory.meet(here), nil
}

// newInMemory makes a list that is empty yet.
func (h *Host) newInMemory(name string) *inMemory {
	watch, err := mirror.NewWatch()
	if err != nil {
		h.log.Warn("all tmpfs files will be read during the freeze", "workload", name, "error", err)
	}
	return &inMemory{watch: watch}
}

// meet takes over the file systems that there are now, and says whether they are others than before.
func (m *inMemory) meet(here []tmpfs.Opened) (changed bool) {
	for i := range m.all {
		c := &m.all[i]
		if c.dir != nil && !slices.ContainsFunc(here, func(o tmpfs.Opened) bool { return o.Mount == c.Mount }) {
			c.dir.Close()
			c.dir, changed = nil, true
		}
	}
	for _, now := range here {
		known := slices.ContainsFunc(m.all, func(c carriedTmpfs) bool { return c.dir != nil && c.Mount == now.Mount })
		if known || len(m.all) == tmpfs.Most {
			now.Dir.Close()
			continue
		}
		watched := m.watch != nil && m.watch.Over(now.Dir) == nil
		m.all, changed = append(m.all, carriedTmpfs{now.Mount, now.Dir, watched}), true
	}
	return changed
}

// watched returns the watch over them, nil if there is none.
func (m *inMemory) watched() *mirror.Watch {
	if m == nil {
		return nil
	}
	return m.watch
}

// close ends it. One that is nil has ended.
func (m *inMemory) close() {
	if m == nil {
		return
	}
	m.watch.Close()
	for _, c := range m.all {
		c.dir.Close()
	}
}

// external names them for a dump that leaves them out.
func (m *inMemory) external() (all []string) {
	if m == nil {
		return nil
	}
	for n, c := range m.all {
		if c.dir != nil {
			all = append(all, "mnt["+c.Inside+"]:"+tmpfsKey(n))
		}
	}
	return all
}

// tmpfsCopy is a file system in memory that a restore point has the files of.
type tmpfsCopy struct {
	Number int `json:"number"`
	tmpfs.Kind
}

// list lists them.
func (m *inMemory) list() (all []tmpfsCopy) {
	for n, c := range m.all {
		if c.dir != nil {
			all = append(all, tmpfsCopy{n, c.Kind})
		}
	}
	return all
}

// volumes opens their files, which the caller closes, with an error too.
func (m *inMemory) volumes(last bool) (all []mirror.Volume, err error) {
	if m == nil {
		return nil, nil
	}
	for n, c := range m.all {
		if c.dir == nil {
			continue
		}
		dir, err := duplicate(c.dir)
		if err != nil {
			return all, err
		}
		says, err := json.Marshal(about{c.Kind, last})
		all = append(all, mirror.Volume{
			Number: firstTmpfs - n, Dir: dir, Skip: nothing, About: string(says), Watched: c.watched,
		})
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

func duplicate(f *os.File) (*os.File, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "duplicate", Path: f.Name(), Err: err}
	}
	return os.NewFile(uintptr(fd), f.Name()), nil
}

// tmpfsDir is where a tree's file systems in memory are made before it is rebuilt, as its keeper sees it.
func (h *Host) tmpfsDir(name string) string { return filepath.Join(string(h.keeperDir(name)), "tmpfs") }

// tmpfsPlace asks the keeper once: another one would not have what has come.
func (s *reservation) tmpfsPlace(ctx context.Context) (tmpfs.Place, error) {
	if s.keeper.Load() == 0 {
		pid, err := s.client.Pid(ctx)
		if err != nil {
			return tmpfs.Place{}, err
		}
		s.keeper.Store(int64(pid))
	}
	return tmpfs.Place{Pid: int(s.keeper.Load()), Dir: s.h.tmpfsDir(s.e.name)}, nil
}

// coming is a tmpfs that is brought up to date.
type coming struct {
	about
	place  tmpfs.Place
	number int
	dir    *os.File
}

// openTmpfs opens one that comes, and makes it first if nothing of it has come.
func (s *reservation) openTmpfs(ctx context.Context, c mirror.Copy) (t coming, err error) {
	if err := json.Unmarshal([]byte(c.About), &t.about); err != nil || s.rec.Spec.Kind != workload.Run && !s.rec.Spec.IsContainer() {
		return t, errs.New(errs.Invalid, "workload %s has no volume %d that is carried", s.e.name, c.Number)
	}
	if t.place, err = s.tmpfsPlace(ctx); err != nil {
		return t, err
	}
	t.number = firstTmpfs - c.Number
	t.dir, err = t.place.Open(t.number, t.Kind, c.New)
	return t, err
}

// tookTmpfs notes how much memory they take now, and gives those their size whose files are complete.
func (s *reservation) tookTmpfs(all []coming) error {
	sum := int64(0)
	for _, t := range all {
		sum += tmpfs.UsedIn(t.dir)
		if t.Last {
			if err := t.place.Limit(t.number, t.Kind); err != nil {
				return err
			}
		}
	}
	s.inMemory.Store(sum)
	return nil
}

// InMemory implements tree.Copy.
func (s *reservation) InMemory() int64 { return s.inMemory.Load() }

// leaveTmpfs has the tree alone keep its file systems in memory: what it unmounts is free.
func (s *reservation) leaveTmpfs(ctx context.Context) error {
	place, err := s.tmpfsPlace(ctx)
	if err != nil {
		return err
	}
	return place.Leave()
}

// restoreTmpfs makes the file systems in memory that a restore point has, with their files, for the tree that is about to be rebuilt.
func (s *reservation) restoreTmpfs(ctx context.Context, from *checkpointDir, list []tmpfsCopy) error {
	var all []mirror.Volume
	defer func() { closeAll(all) }()
	for _, t := range list {
		dir, err := from.openCopy(firstTmpfs - t.Number)
		if err != nil {
			return err
		}
		says, err := json.Marshal(about{t.Kind, true})
		all = append(all, mirror.Volume{Number: firstTmpfs - t.Number, Dir: dir, Skip: nothing, About: string(says), Key: from.key})
		if err != nil {
			return err
		}
	}
	return copyOnce(ctx, all, func(in io.Reader) error { return s.Update(ctx, in) })
}
