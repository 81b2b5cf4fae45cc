package workloads

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/keeper"
	"drover/worker/mirror"
	"drover/worker/mounts"
	"drover/worker/tree"
	"drover/worker/volumes"
)

var (
	_ tree.Mirrored = (*lent)(nil)
	_ tree.Copy     = (*reservation)(nil)
)

// Mirror implements tree.Mirrored.
func (l *lent) Mirror(ctx context.Context, look mirror.Look, out io.Writer) (found mirror.Found, err error) {
	source := l.mirror()
	l.h.mu.Lock()
	memory := l.e.inMemory
	l.h.mu.Unlock()
	look.Writers = mirror.FindWriters(look.When, memory.watched(), func() []int {
		pids, _ := l.group().Pids() // a tree without a cgroup has ended
		return pids
	})
	if c := l.rec.Place.Container; c != nil {
		pids, _ := l.group().Pids()
		look.Writers.InLayer(c.Layer, pids)
	}
	all, err := l.mirrored()
	if err == nil {
		var own []mirror.Volume
		own, err = memory.volumes(look.Last)
		all = append(all, own...)
	}
	defer func() {
		for _, v := range all {
			v.Dir.Close()
		}
	}()
	if err == nil {
		found, err = source.Pass(ctx, all, look, out)
	}
	found.Longest.Path = l.inside(found.Longest, memory)
	if err != nil {
		return found, errs.New(errs.KindOf(err), "carry the files of workload %s: %w", l.e.name, err)
	}
	return found, nil
}

// mirrored flushes the shared volumes and opens the directories to copy. The caller closes them, even after an error.
func (l *lent) mirrored() (all []mirror.Volume, err error) {
	for _, v := range l.rec.Place.Volumes {
		if v.Shared {
			if err := v.Sync(); err != nil {
				return nil, err
			}
		}
	}
	if all, err = l.h.carriedFiles(l.rec); err != nil {
		return all, err
	}
	if c := l.rec.Place.Container; c != nil {
		more, err := containerFiles(c)
		return append(all, more...), err
	}
	return l.withSupplied(all)
}

// hasFiles reports whether a workload owns any files. An adopted tree owns only its volumes.
func hasFiles(s workload.Spec) bool { return s.Kind == workload.Run || len(s.Volumes) > 0 }

// carriedFiles opens a workload's directories: its private volumes, its own root and, if drover started it, its output.
// The caller closes them, even after an error.
func (h *Host) carriedFiles(r record) (all []mirror.Volume, err error) {
	first := outputVolume
	if r.Spec.Kind != workload.Run {
		first = 0
	}
	for i := first; i < len(r.Place.Volumes); i++ {
		if i >= 0 {
			if _, again := r.Place.within(i); again || r.Place.Volumes[i].Shared {
				continue
			}
		}
		v, err := h.filesOf(r, i)
		if err != nil {
			return all, err
		}
		all = append(all, v)
	}
	if r.Place.Root != "" {
		v, err := h.filesOf(r, rootVolume)
		if err != nil {
			return all, err
		}
		all = append(all, v)
	}
	return all, nil
}

// filesOf opens one of these directories, by its volume's number.
func (h *Host) filesOf(r record, i int) (mirror.Volume, error) {
	if i == outputVolume {
		dir, err := os.Open(h.store.output(r.Spec.Name))
		return mirror.Volume{Number: i, Dir: dir, Skip: nothing}, err
	}
	if i == rootVolume {
		dir, err := os.Open(r.Place.Root)
		return rootFiles(dir), err
	}
	inner, _ := r.Place.within(i)
	dir, err := r.Place.Volumes[i].OpenDir()
	return mirror.Volume{Number: i, Dir: dir, Skip: func(path string) bool { return volumes.Own(path) || slices.Contains(inner, path) }}, err
}

// within returns the paths of other volumes nested in volume i, which are copied separately. again is true if an
// earlier volume is the same directory.
func (p place) within(i int) (inner []string, again bool) {
	all := p.Volumes
	at := mounts.Resolve(all[i].Host)
	for j, other := range all {
		switch dir := mounts.Resolve(other.Host); {
		case j == i || other.Shared:
		case dir == at:
			again = again || j < i
		case mounts.Below(at, dir):
			path, err := filepath.Rel(at, dir)
			if err == nil {
				inner = append(inner, path)
			}
		}
	}
	return inner, again
}

// inside returns where the workload sees a file, "" for none.
func (l *lent) inside(f mirror.File, memory *inMemory) string {
	switch {
	case f.Path == "":
		return ""
	case f.Volume == logVolume:
		return l.rec.Place.Container.Log
	case f.Volume == rootVolume || f.Volume == layerVolume:
		return filepath.Join("/", f.Path)
	case f.Volume == outputVolume:
		return filepath.Join(keeper.OutputInside, f.Path)
	case f.Volume <= firstTmpfs:
		return filepath.Join(memory.all[firstTmpfs-f.Volume].Inside, f.Path)
	}
	return filepath.Join(l.rec.Place.Volumes[f.Volume].Inside, f.Path)
}

func nothing(string) bool { return false }

// mirror returns this migration's mirror.Source, creating it if needed.
func (l *lent) mirror() *mirror.Source {
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	if l.e.mirror == nil || l.e.carrier != l.id {
		l.e.resetCarriedLocked(l.id)
		l.e.mirror = mirror.NewSource()
	}
	return l.e.mirror
}

// Ask implements tree.Asker.
func (l *lent) Ask(ctx context.Context, lend func(need int64) int64, conn io.ReadWriter) (int64, error) {
	source := l.mirror()
	all, err := l.mirrored()
	defer func() {
		for _, v := range all {
			v.Dir.Close()
		}
	}()
	if err != nil {
		return 0, err
	}
	return source.Ask(ctx, all, lend, conn)
}

// Tell implements tree.Teller. It also offers what was set aside for a volume, which may hold similar files from an
// earlier move or from a package.
func (s *reservation) Tell(ctx context.Context, conn io.ReadWriter) error {
	s.files.Lock()
	defer s.files.Unlock()
	begun := time.Now()
	bytes, err := mirror.Tell(ctx, conn, func(i int) (mirror.Volume, *os.File, error) {
		if i == rootVolume && s.rec.Place.awaitsRoot() {
			v, err := s.h.filesOf(s.rec, i)
			return v, s.h.similarRoot(s.rec.Spec), err
		}
		if i < 0 || i >= len(s.rec.Place.Volumes) || s.rec.Place.Volumes[i].Shared {
			return mirror.Volume{}, nil, nil
		}
		v := &s.rec.Place.Volumes[i]
		dir, err := v.OpenDir()
		if err != nil {
			return mirror.Volume{}, nil, err
		}
		aside, err := v.OpenAside()
		if err != nil {
			s.h.log.Warn("what was set aside for a volume is not looked at", "workload", s.e.name, "volume", v.Host, "error", err)
		}
		return mirror.Volume{Dir: dir, Skip: volumes.Own}, aside, nil
	})
	if err == nil && bytes > 0 {
		s.h.log.Info("files are here from before", "workload", s.e.name, "bytes", bytes, "took", time.Since(begun))
	}
	return err
}

// Update implements tree.Copy.
func (s *reservation) Update(ctx context.Context, in io.Reader) error {
	s.files.Lock()
	defer s.files.Unlock()
	var inMemory []coming
	defer func() {
		for _, t := range inMemory {
			t.dir.Close()
		}
	}()
	err := mirror.Apply(ctx, in, func(c mirror.Copy) (mirror.Volume, error) {
		i := c.Number
		if i <= firstTmpfs {
			t, err := s.openTmpfs(ctx, c)
			if err != nil {
				return mirror.Volume{}, err
			}
			inMemory = append(inMemory, t)
			dir, err := duplicate(t.dir)
			return mirror.Volume{Dir: dir, Skip: nothing}, err
		}
		if i == rootVolume && s.rec.Place.awaitsRoot() {
			return s.h.filesOf(s.rec, i)
		}
		if c := s.rec.Place.Container; c != nil && (i == layerVolume || i == logVolume) {
			return stagedFiles(c, i)
		}
		if i == outputVolume && s.rec.Spec.Kind == workload.Run {
			dir, err := os.Open(s.h.store.output(s.e.name))
			return mirror.Volume{Dir: dir, Skip: nothing}, err
		}
		if i < 0 || i >= len(s.rec.Place.Volumes) || s.rec.Place.Volumes[i].Shared {
			return mirror.Volume{}, errs.New(errs.Invalid, "workload %s has no volume %d that is carried", s.e.name, i)
		}
		dir, err := s.rec.Place.Volumes[i].OpenDir()
		return mirror.Volume{Dir: dir, Skip: volumes.Own}, err
	})
	if err == nil {
		err = s.tookTmpfs(inMemory)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		return errs.New(errs.KindOf(err), "update the files of workload %s: %w", s.e.name, err)
	}
	return err
}
