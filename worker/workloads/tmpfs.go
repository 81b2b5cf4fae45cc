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

// firstTmpfs is the volume number of a tree's first tmpfs. Further ones count down from it.
const firstTmpfs = -2

// tmpfsKey returns CRIU's external key for tmpfs n.
func tmpfsKey(n int) string { return "drover-tmpfs-" + strconv.Itoa(n) }

// about describes a tmpfs to the target.
type about struct {
	tmpfs.Kind
	Last bool `json:"last,omitempty"` // this is the final pass
}

// inMemory lists the tmpfs mounts that move with a tree.
type inMemory struct {
	watch *mirror.Watch // nil if files cannot be watched
	all   []carriedTmpfs
}

// carriedTmpfs is one such mount. Its index in the list is its number.
type carriedTmpfs struct {
	tmpfs.Mount
	dir     *os.File // nil once it is unmounted
	watched bool
}

// Tmpfs implements tree.Mirrored.
func (l *lent) Tmpfs() (changed bool, err error) {
	if l.rec.Spec.Kind != workload.Run && !l.rec.Spec.IsContainer() {
		return false, nil // an adopted tree's mounts are the host's
	}
	l.mirror()                  // assigns the entry's file-copy state to this migration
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

// newInMemory returns an empty list.
func (h *Host) newInMemory(name string) *inMemory {
	watch, err := mirror.NewWatch()
	if err != nil {
		h.log.Warn("all tmpfs files will be read during the freeze", "workload", name, "error", err)
	}
	return &inMemory{watch: watch}
}

// meet updates the list to the current mounts, takes ownership of their directories, and reports whether it changed.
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

// close closes the watch and the directories. m may be nil.
func (m *inMemory) close() {
	if m == nil {
		return
	}
	m.watch.Close()
	for _, c := range m.all {
		c.dir.Close()
	}
}

// external returns the options that exclude the mounts from a dump.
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

// tmpfsCopy describes a tmpfs whose files are in a restore point.
type tmpfsCopy struct {
	Number int `json:"number"`
	tmpfs.Kind
}

// list describes the mounts for a manifest.
func (m *inMemory) list() (all []tmpfsCopy) {
	for n, c := range m.all {
		if c.dir != nil {
			all = append(all, tmpfsCopy{n, c.Kind})
		}
	}
	return all
}

// volumes opens the mounts as volumes. The caller closes them, even after an error.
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

// tmpfsDir returns where a tree's tmpfs mounts are staged before its restore, in the keeper's mount namespace.
func (h *Host) tmpfsDir(name string) string { return filepath.Join(string(h.keeperDir(name)), "tmpfs") }

// tmpfsPlace returns the staging place. It caches the keeper's pid, because a replacement keeper would not have the
// received files.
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

// coming is a tmpfs that is being received.
type coming struct {
	about
	place  tmpfs.Place
	number int
	dir    *os.File
}

// openTmpfs opens an incoming tmpfs, creating it on first use.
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

// tookTmpfs records the mounts' memory use, and applies the size limit to those that are complete.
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

// leaveTmpfs unmounts the staged mounts, so that a tmpfs is freed when the tree unmounts it.
func (s *reservation) leaveTmpfs(ctx context.Context) error {
	place, err := s.tmpfsPlace(ctx)
	if err != nil {
		return err
	}
	return place.Leave()
}

// restoreTmpfs creates and fills a restore point's tmpfs mounts before the tree is restored.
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
