package shm

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/sysv"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// pathsImage is the file among the images that lists the paths of the tree's shared-memory files, each ended by a zero byte.
const pathsImage = "drover-loose-files.img"

// DumpHooks implements driver.Source. It adds the hook that writes pathsImage, and updates the workload's ledger.
func (d source) DumpHooks(h *resources.Host, r records.Record) []hooks.Dump {
	now := ledger{Root: r.Pid, Birth: r.Birth}
	return append(d.Source.DumpHooks(h, r), hooks.Dump{
		Name:   hooks.SharedMemory,
		Before: func(_ context.Context, req *engine.DumpRequest) error { return addDetachedSegments(h, r, &req.Options) },
		WhileFrozen: func(req engine.DumpRequest) error {
			now.Files = FilesOf(r.Spec, req.Tree.Pid, r.Pids())
			return savePaths(now.Files, req)
		},
		After: func(req engine.DumpRequest, _ engine.Hold) (err error) {
			if now.Segments, err = sysv.Load(files.Through(req.Images)); err != nil {
				return err
			}
			return now.save(h, r.Spec.Name)
		},
	})
}

// addDetachedSegments adds the segments in the tree's ledger that no process has attached. The kernel does not name a
// restored tree as the creator of its segments, so only the ledger knows whose they are.
func addDetachedSegments(h *resources.Host, r records.Record, o *engine.Options) error {
	before, err := readLedger(h, r.Spec.Name)
	if err != nil {
		return err
	}
	known, err := before.existing()
	if err != nil {
		return err
	}
	for _, s := range known {
		if s.Attached == 0 && r.Pid == before.Root {
			o.Segments = append(slices.Clip(o.Segments), engine.Segment{ID: s.ID, Key: s.Key})
		}
	}
	return nil
}

// savePaths writes pathsImage. It fails if the tree had no such files when the dump was planned, because none are copied then.
func savePaths(all []File, req engine.DumpRequest) error {
	if len(all) == 0 {
		return nil
	}
	if len(req.Options.HostFiles) == 0 {
		return errs.New(errs.Failed, "it has just begun to use %s: %w", all[0].Path, engine.ErrMoment).WithNext("try again")
	}
	var text []byte
	for _, f := range all {
		text = append(append(text, f.Path...), 0)
	}
	return os.WriteFile(osfile.Path(req.Images, pathsImage), text, 0o600)
}

// RestoreHooks implements driver.Arrival. It adds the hook that puts the received files at their paths. The ledger is
// saved first, so that they can be removed after a crash.
func (a arrival) RestoreHooks() []hooks.Restore {
	all := a.Arrival.RestoreHooks()
	if len(a.r.Options.Segments)+len(a.r.Options.HostFiles) == 0 {
		return all
	}
	var (
		staging   Staging
		keeperPid int
		l         ledger
	)
	return append(all, hooks.Restore{
		Name: hooks.SharedMemory,
		Before: func(ctx context.Context, _ *engine.RestoreRequest) (err error) {
			staging, keeperPid, err = a.staging(ctx)
			return err
		},
		ImagesReady: func(req engine.RestoreRequest) (err error) {
			if l, err = planned(staging, keeperPid, req.Images); err == nil {
				err = a.saveLedger(l)
			}
			for i := 0; err == nil && i < len(l.Files); i++ {
				err = staging.Put(l.Files[i])
			}
			return err
		},
		After: func(_ engine.RestoreRequest, hold engine.Hold) (err error) {
			l.Root = hold.Pid()
			l.Birth, _, err = keeper.Birth(l.Root)
			return errors.Join(err, staging.Clear(), a.saveLedger(l))
		},
	})
}

func (a arrival) saveLedger(l ledger) error {
	if a.r.Spec.Traits().Apart { // a drill's shared memory ends with its keeper's namespaces
		return nil
	}
	return l.save(a.h, a.r.Spec.Name)
}

// planned returns what a restore of the images by the process maker is going to make.
func planned(s Staging, maker int, images *os.File) (l ledger, err error) {
	if l.Segments, err = sysv.Load(files.Through(images)); err != nil {
		return l, err
	}
	for i := range l.Segments {
		l.Segments[i].Creator = maker
	}
	text, err := os.ReadFile(osfile.Path(images, pathsImage))
	if err != nil {
		return l, errs.Except(err, fs.ErrNotExist)
	}
	l.Files, err = s.Find(strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"))
	for _, f := range l.Files {
		if dir := path.Dir(f.Path); !files.Exists(dir) {
			l.Dirs = append(l.Dirs, dir)
		}
	}
	return l, err
}
