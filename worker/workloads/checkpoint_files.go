package workloads

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/cgroup"
	"drover/worker/keeper"
	"drover/worker/mirror"
	"drover/worker/mounts"
	"drover/worker/points"
)

// fileCopier copies a workload's files into a checkpoint: everything while the tree runs, then the changes once it is
// frozen. The copies therefore match the instant of the freeze.
type fileCopier struct {
	h      *Host
	rec    record
	dir    *checkpointDir
	source *mirror.Source
	still  mirror.When // the kind of the next pass over the frozen tree
	frozen time.Time
}

// newFileCopier makes the directories of the copies. It refuses a checkpoint that has no room for them.
func (h *Host) newFileCopier(ctx context.Context, r record, dir *checkpointDir) (*fileCopier, error) {
	all, err := h.carriedFiles(r)
	defer closeAll(all)
	if err != nil {
		return nil, err
	}
	need := int64(0)
	for _, v := range all {
		size, err := mirror.Size(ctx, v)
		if err != nil {
			return nil, err
		}
		need += size
	}
	free, err := freeAt(dir.path())
	if err != nil {
		return nil, err
	}
	if need > free {
		return nil, errs.New(errs.Refused, "its files need %s, and %s has %s free", megabytes(need), dir.path(), megabytes(free)).
			WithNext("free some there, or choose a --dir on another disk")
	}
	if err := dir.root.Mkdir(points.Files, 0o700); err != nil {
		return nil, err
	}
	for _, v := range all {
		if err := dir.root.Mkdir(points.CopyPath(v.Number), 0o700); err != nil {
			return nil, err
		}
	}
	return &fileCopier{h: h, rec: r, dir: dir, source: mirror.NewSource(), still: mirror.Still}, nil
}

// freeAt returns how many bytes can be written to a directory's file system.
func freeAt(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, &os.PathError{Op: "look for room in", Path: dir, Err: err}
	}
	return int64(st.Bavail) * st.Bsize, nil
}

func megabytes(n int64) string { return strconv.FormatInt((n+1e6-1)/1e6, 10) + " MB" }

// Bounds for repeating passes over a running tree.
const (
	shortPass = 100 * time.Millisecond
	mostPass  = time.Duration(1<<63 - 1)
)

// whileRunning copies all files, and then what has changed meanwhile, until a pass is short or takes more than half as
// long as the one before.
func (c *fileCopier) whileRunning(ctx context.Context) error {
	for before := mostPass; ; {
		begun := time.Now()
		if err := c.pass(ctx, mirror.Look{}); err != nil {
			return err
		}
		took := time.Since(begun)
		if took < shortPass || took > before/2 {
			return nil
		}
		before = took
	}
}

// atFreeze copies what has changed when the tree has just been frozen, while CRIU writes.
func (c *fileCopier) atFreeze(ctx context.Context) error {
	c.frozen = time.Now()
	err := c.pass(ctx, mirror.Look{When: mirror.Still, Since: c.frozen})
	if err == nil {
		c.still = mirror.Again
	}
	return err
}

// last copies the links that CRIU created to deleted open files. It returns the list of copies, without digests.
func (c *fileCopier) last(ctx context.Context) ([]fileCopy, error) {
	if err := c.pass(ctx, mirror.Look{When: c.still, Last: true, Since: c.frozen}); err != nil {
		return nil, err
	}
	return c.h.copiesOf(c.rec), nil
}

// copiesOf lists what a checkpoint of a workload has copies of, without their digests.
func (h *Host) copiesOf(r record) []fileCopy {
	var list []fileCopy
	if r.Spec.Kind == workload.Run {
		list = append(list, fileCopy{Volume: outputVolume, Inside: keeper.OutputInside, Host: h.store.output(r.Spec.Name)})
	}
	for i, v := range r.Place.Volumes {
		if _, again := r.Place.within(i); !again && !v.Shared {
			list = append(list, fileCopy{Volume: i, Inside: v.Inside, Host: v.Host})
		}
	}
	if r.Place.Root != "" {
		list = append(list, fileCopy{Volume: rootVolume, Inside: "/", Host: r.Place.Root})
	}
	return list
}

// pass brings the copies up to date.
func (c *fileCopier) pass(ctx context.Context, look mirror.Look) error {
	look.Writers = mirror.FindWriters(look.When, nil, func() []int {
		pids, _ := cgroup.Group(c.rec.Place.Cgroup).Pids() // a tree without a cgroup has ended
		return pids
	})
	all, err := c.h.carriedFiles(c.rec)
	defer closeAll(all)
	if err == nil {
		err = copyFiles(ctx, c.source, all, look, func(v mirror.Copy) (mirror.Volume, error) {
			dir, err := c.dir.openCopy(v.Number)
			return mirror.Volume{Dir: dir, Skip: nothing}, err
		})
	}
	if err != nil {
		return errs.New(errs.KindOf(err), "copy its files: %w", err)
	}
	return nil
}

func closeAll(all []mirror.Volume) {
	for _, v := range all {
		v.Dir.Close()
	}
}

// copyFiles makes one pass over directories and applies the changes to their local copies.
func copyFiles(ctx context.Context, source *mirror.Source, from []mirror.Volume, look mirror.Look, open func(mirror.Copy) (mirror.Volume, error)) error {
	return passOn(ctx, source, from, look, func(in io.Reader) error { return mirror.Apply(ctx, in, open) })
}

// copyOnce streams a full copy of unchanging directories to apply.
func copyOnce(ctx context.Context, from []mirror.Volume, apply func(in io.Reader) error) error {
	source := mirror.NewSource()
	defer source.Close()
	return passOn(ctx, source, from, mirror.Look{
		When: mirror.Still, Last: true, Writers: mirror.FindWriters(mirror.Still, nil, func() []int { return nil }),
		Lend: func(int64) int64 { return 0 }, // there is no second pass
	}, apply)
}

// passOn makes one pass over directories and streams the changes to apply.
func passOn(ctx context.Context, source *mirror.Source, from []mirror.Volume, look mirror.Look, apply func(in io.Reader) error) error {
	r, w := io.Pipe()
	applied := make(chan error, 1)
	go func() {
		err := apply(r)
		r.CloseWithError(err)
		applied <- err
	}()
	_, err := source.Pass(ctx, from, look, w)
	w.CloseWithError(err)
	if failed := <-applied; failed != nil && (err == nil || errors.Is(err, failed)) { // it failed first
		return failed
	}
	return err
}

// openCopy opens the copy of a volume, which the caller closes. No link is followed.
func (d *checkpointDir) openCopy(volume int) (*os.File, error) {
	fd, err := unix.Openat2(int(d.file.Fd()), points.CopyPath(volume), &unix.OpenHow{
		Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: filepath.Join(d.path(), points.CopyPath(volume)), Err: err}
	}
	return os.NewFile(uintptr(fd), filepath.Join(d.path(), points.CopyPath(volume))), nil
}

// checkOutsideVolumes refuses a checkpoint directory inside one of the workload's own. It would be copied into itself,
// and set aside by its own restore.
func (h *Host) checkOutsideVolumes(dir string, r record) error {
	if !hasFiles(r.Spec) {
		return nil
	}
	seen, err := mounts.Own()
	if err != nil {
		return err
	}
	own := []string{h.store.output(r.Spec.Name), h.store.root(r.Spec.Name)}
	for _, v := range r.Spec.Volumes {
		if !v.Shared {
			own = append(own, v.Host)
		}
	}
	for _, path := range own {
		if leadsTo(seen, mounts.Resolve(path), mounts.Resolve(dir)) {
			return errs.New(errs.Refused, "checkpoint directory %s lies in %s, whose files belong to the workload and to the checkpoint", dir, path).
				WithNext("choose a directory outside the workload's volumes")
		}
	}
	return nil
}

// leadsTo reports whether a walk of top reaches dir, through any mount.
func leadsTo(seen mounts.Table, top, dir string) bool {
	place, known := seen.Place(dir)
	tops := []string{top}
	for _, m := range seen.Under(top) {
		tops = append(tops, m.Mountpoint)
	}
	return mounts.Below(top, dir) || slices.ContainsFunc(tops, func(top string) bool {
		at, ok := seen.Place(top)
		return known && ok && at.Holds(place)
	})
}
