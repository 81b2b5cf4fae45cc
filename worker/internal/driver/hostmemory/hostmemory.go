// Package hostmemory adds to a driver the shared memory that its trees keep among their host's: System V segments, which the
// engine dumps and restores (package sysv), and files (package loose). Neither ends with a tree, so a ledger lists them.
package hostmemory

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/model/workload"
	"drover/worker/internal/driver"
	"drover/worker/internal/files"
	"drover/worker/internal/files/shmfiles"
	"drover/worker/internal/hooks/treestate"
	"drover/worker/internal/keeper"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/pidns"
	"drover/worker/internal/tree/sandbox"
)

// Decorate adds shared memory to d, whose trees live in their host's namespaces or in a drill's copy of them.
func Decorate(d driver.Driver) driver.Driver {
	d.Lifecycle = lifecycle{d.Lifecycle}
	d.Inspector = inspector{d.Inspector}
	d.Source = source{d.Source}
	d.Target = target{d.Target}
	return d
}

type (
	lifecycle struct{ driver.Lifecycle }
	inspector struct{ driver.Inspector }
	source    struct{ driver.Source }
	target    struct{ driver.Target }
)

// FilesOf returns the loose files of a tree, whose first process is root. One with mounts of its own making has none.
func FilesOf(spec workload.Spec, root int, pids []int) []shmfiles.File {
	all := shmfiles.Of(spec, pids)
	if len(all) > 0 && proc.Namespace(root, "mnt") != proc.Namespace(proc.ThisThread, "mnt") && !pidns.Has(root) && !sandbox.Of(root).FitsPlaceholder(pids) {
		return nil
	}
	return all
}

// Files implements driver.Inspector.
func (d inspector) Files(h *resources.Host, r records.Record) files.List {
	list := d.Inspector.Files(h, r)
	switch {
	case r.State != records.Reserved:
		return append(list, shmfiles.Dirs(FilesOf(r.Spec, r.Pid, r.Pids()))...)
	case len(r.Options.HostFiles) > 0:
		return append(list, shmfiles.Staging{Workload: r.Spec.Name}.Dirs()...)
	}
	return list
}

// Remove implements driver.Lifecycle. The memory goes only if the tree goes on elsewhere or in a checkpoint, or has never run: a
// program may keep it for its next start.
func (d lifecycle) Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error {
	err := d.Lifecycle.Remove(ctx, h, r, fate)
	switch name := r.Spec.Name; {
	case err != nil || r.Spec.Traits().Apart:
		return err
	case fate == resources.MoveAway || r.State == workload.Starting || r.Stopping == records.ByCheckpoint || r.Stopping == records.ByCession:
		return errors.Join(shmfiles.Staging{Workload: name}.Clear(), sweep(h, name, r.Pid))
	case fate == resources.DropOutput:
		return ledger{}.save(h, name)
	}
	return nil
}

// Prepare implements driver.Target. It removes what an earlier tree of the workload has left, which would be in the way.
func (d target) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (*keeper.Client, error) {
	if r.Spec.Traits().Apart {
		return d.Target.Prepare(ctx, h, r)
	}
	if err := errors.Join(shmfiles.Staging{Workload: r.Spec.Name}.Clear(), sweep(h, r.Spec.Name, 0)); err != nil {
		return nil, err
	}
	why, err := Left{}.Displaces(r.Options.Segments)
	if err != nil {
		return nil, err
	}
	if r.Options.OwnIPC = why != ""; why != "" {
		r.Notes = append(r.Notes, why)
		h.Log.Warn("a tree gets an IPC namespace of its own", "workload", r.Spec.Name, "why", why)
	}
	return d.Target.Prepare(ctx, h, r)
}

// Displaces says why a tree's segments cannot be among this host's once l is gone, and what follows from that. It returns
// "" if they can.
func (l Left) Displaces(segments []engine.Segment) (string, error) {
	if len(segments) == 0 {
		return "", nil
	}
	here, err := sysv.List()
	here = slices.DeleteFunc(here, func(s sysv.Segment) bool { return slices.ContainsFunc(l.Segments, s.Is) })
	for _, s := range segments {
		if other, taken := sysv.InTheWay(here, s.ID, s.Key); taken {
			return fmt.Sprintf("this host's System V segment %d is in the way of the tree's %d, so the tree gets an IPC namespace of its own until it is restarted: "+
				"other programs do not see its segments, and a PostgreSQL that is started by hand does not notice leftover backends", other.ID, s.ID), nil
		}
	}
	return "", errs.WrapAs(errs.Failed, err, "list this host's System V memory")
}

// pathsImage lists the paths of a dumped tree's loose files, each ended by a zero byte. CRIU ignores it.
const pathsImage = "drover-loose-files.img"

// Dumper implements driver.Source.
func (d source) Dumper(h *resources.Host, r records.Record, e engine.Engine) engine.Engine {
	return dumper{d.Source.Dumper(h, r, e), h, r}
}

// dumper is an engine whose dumps list the tree's loose files, and keep its ledger.
type dumper struct {
	engine.Engine
	h *resources.Host
	r records.Record
}

// Dump implements engine.Engine.
func (d dumper) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	name := d.r.Spec.Name
	before, err := readLedger(d.h, name)
	if err != nil {
		return nil, err
	}
	known, err := before.existing()
	if err != nil {
		return nil, err
	}
	for _, s := range known { // a restored tree has not made its segments, and need not have them attached
		if s.Attached == 0 && d.r.Pid == before.Root {
			req.Options.Segments = append(slices.Clip(req.Options.Segments), engine.Segment{ID: s.ID, Key: s.Key})
		}
	}
	now := ledger{Root: d.r.Pid, Birth: d.r.Birth}
	treestate.AlsoAtFreeze(&req, func() error {
		if now.Files = FilesOf(d.r.Spec, req.Tree.Pid, d.r.Pids()); len(now.Files) == 0 {
			return nil
		}
		if len(req.Options.HostFiles) == 0 {
			return errs.New(errs.Failed, "it has just begun to use %s: %w", now.Files[0].Path, engine.ErrMoment).WithNext("try again")
		}
		var text []byte
		for _, f := range now.Files {
			text = append(append(text, f.Path...), 0)
		}
		return os.WriteFile(osfile.Path(req.Images, pathsImage), text, 0o600)
	})
	hold, err := d.Engine.Dump(ctx, req)
	if err != nil {
		return nil, err
	}
	if now.Segments, err = sysv.Load(files.Through(req.Images)); err == nil {
		err = now.save(d.h, name)
	}
	if err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

// Arrive implements driver.Target.
func (d target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return arrival{d.Target.Arrive(h, r), h, r}
}

type arrival struct {
	driver.Arrival
	h *resources.Host
	r records.Record
}

// staging returns where the tree's files arrive, and the pid of its keeper.
func (a arrival) staging(ctx context.Context) (s shmfiles.Staging, pid int, err error) {
	s.Workload = a.r.Spec.Name
	if pid, err = a.h.Keeper(s.Workload).Pid(ctx); a.r.Spec.Traits().Apart {
		s.Root = proc.Path(pid, "root")
	}
	return s, pid, err
}

func (a arrival) Recreate(ctx context.Context, r *records.Record, u *resources.Undo, from driver.Stored) error {
	if err := a.Arrival.Recreate(ctx, r, u, from); err != nil || from.FilesOnly || len(a.r.Options.HostFiles) == 0 {
		return err
	}
	s, _, err := a.staging(ctx)
	if err != nil {
		return err
	}
	return from.Fill(ctx, s.Dirs())
}

func (a arrival) Engine(k engine.Engine) engine.Engine {
	if k = a.Arrival.Engine(k); len(a.r.Options.Segments)+len(a.r.Options.HostFiles) > 0 {
		return restorer{k, a}
	}
	return k
}

// restorer is an engine whose restores give the tree's loose files their names, and keep its ledger.
type restorer struct {
	engine.Engine
	a arrival
}

// Restore implements engine.Engine.
func (r restorer) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	s, maker, err := r.a.staging(ctx)
	if err != nil {
		return nil, err
	}
	var l ledger
	treestate.OnceReady(&req, func() (err error) {
		if l, err = planned(s, maker, req.Images); err == nil {
			err = r.save(l)
		}
		for i := 0; err == nil && i < len(l.Files); i++ {
			err = s.Put(l.Files[i])
		}
		return err
	})
	hold, err := r.Engine.Restore(ctx, req)
	if err != nil {
		return nil, err
	}
	l.Root = hold.Pid()
	l.Birth, _, err = keeper.Birth(l.Root)
	if err := errors.Join(err, s.Clear(), r.save(l)); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

func (r restorer) save(l ledger) error {
	if r.a.r.Spec.Traits().Apart { // all of it ends with its keeper's namespaces
		return nil
	}
	return l.save(r.a.h, r.a.r.Spec.Name)
}

// planned returns what a restore of the images by the process maker is going to make.
func planned(s shmfiles.Staging, maker int, images *os.File) (l ledger, err error) {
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
