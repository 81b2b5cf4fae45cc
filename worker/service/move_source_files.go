package service

import (
	"cmp"
	"context"
	"io"
	"os"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/capture"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/local"
	"drover/worker/files/mirror"
	"drover/worker/files/programs"
	"drover/worker/host/mounts"
	"drover/worker/resources"
)

// extraFiles is what a move takes along besides the tree's own directories.
type extraFiles struct {
	local    *local.Sender      // nil unless local files were offered
	programs *programs.Prepared // that the target lacks
	root     *os.File           // a root that is not the tree's own; nil if none is carried
}

// extras returns a copy of src.extra.
func (src *Source) extras() extraFiles {
	src.mu.Lock()
	defer src.mu.Unlock()
	return src.extra
}

// closeExtras frees the open files.
func (src *Source) closeExtras() {
	src.mu.Lock()
	defer src.mu.Unlock()
	src.extra.programs.Close()
	if src.extra.root != nil {
		src.extra.root.Close()
	}
	src.extra = extraFiles{}
}

// Subject returns what a capture of the tree needs, except for a tracker.
func (src *Source) Subject() capture.Subject {
	s := capture.Subject{
		Tree: src.Tree(), Engine: src.Engine(), OpenMemory: src.keeper.OpenMemory, Files: src.dirsOfPass, Writers: src.writers,
		Log: src.svc.host.log.With("workload", src.svc.Name),
	}
	if src.record.Spec.Traits().OwnTmpfs && src.record.Cold == nil {
		s.Tmpfs = func() ([]files.OpenedTmpfs, error) {
			mounted, err := src.driver.Inspector.Tmpfs(src.record, src.opts)
			return mounted, errs.Wrap(err, "inspect what service %s has mounted", src.svc.Name)
		}
	}
	return s
}

// Dirs returns the directories to send, adjusted to what the target wants. It also flushes shared volumes, so that every
// host sees what was written to them.
func (src *Source) Dirs() (files.List, error) {
	extra := src.extras()
	list := src.files().In(src.commonVolumes())
	if extra.programs != nil && !src.record.Spec.Traits().OwnOutput { // only for the programs in it
		list = append(list, files.OutputDir(src.svc.host.here.Store.Output(src.svc.Name)))
	}
	for i := range list {
		if list[i].Number == files.Output {
			list[i].Skip = extra.programs.Spare
		}
	}
	if extra.root != nil {
		d := files.RootDir("")
		d.Opener = func() (*os.File, error) { return files.Duplicate(extra.root) }
		list = append(list, d)
	}
	return list, cmp.Or(files.SyncShared(src.record.Place.Volumes), extra.programs.Check())
}

// dirsOfPass is Dirs with the host's local files that go with the tree.
func (src *Source) dirsOfPass(ctx context.Context, when mirror.When) (files.List, error) {
	list, err := src.Dirs()
	if picker := src.extras().local; picker != nil && err == nil {
		var dir files.Dir
		dir, err = picker.Dir(ctx, when)
		list = append(list, dir)
	}
	return list, errs.Wrap(err, "carry the files of service %s", src.svc.Name)
}

// OfferLocal offers the host's local files to Reservation.TakeLocal at the other end of conn. The passes then send those
// that the target wants. For a target that cannot take any, conn is nil: it then fails if the tree needs some.
func (src *Source) OfferLocal(ctx context.Context, target string, conn io.ReadWriter) (err error) {
	if conn == nil {
		return src.svc.host.local.MayGoWithout(ctx, src.record, target)
	}
	picker, err := src.svc.host.local.Offer(ctx, src.record, conn)
	src.mu.Lock()
	defer src.mu.Unlock()
	src.extra.local = picker
	return err
}

// Supply adds what the target wants to Dirs, and any deleted programs. Call it once, before the first pass.
func (src *Source) Supply(ctx context.Context, w workerapi.Wanted) error {
	switch t := src.record.Spec.Traits(); {
	case src.record.Spec.IsContainer(), w.Root && !t.Sandboxed:
		return errs.New(errs.Invalid, "service %s is adopted: that cannot come along with it", src.svc.Name)
	case !t.OwnOutput:
		if err := os.MkdirAll(src.svc.host.here.Store.Output(src.svc.Name), 0o700); err != nil {
			return err
		}
	}
	var root *os.File
	var prepared *programs.Prepared
	var err error
	if src.record.Cold == nil {
		prepared, err = programs.Prepare(ctx, resources.ProgramTree(src.record), src.svc.host.here.Store.Output(src.svc.Name), w.Programs)
	}
	if err == nil && w.Root && src.record.Place.Root == "" {
		root, err = mounts.RootOf(src.record.Pid)
	}
	if err != nil {
		prepared.Close()
		return errs.New(errs.KindOf(err), "take the programs of service %s along: %w", src.svc.Name, err)
	}
	src.mu.Lock()
	defer src.mu.Unlock()
	src.extra.programs = prepared
	src.extra.root = root
	return nil
}

// A directory that the doctor discovered is a volume on the source for one migration, and on the target permanently. It
// is not mounted: the tree sees it at its host path.

// AddFound sets the tree's discovered volumes (workload.Spec.Found) to dirs, until Return. Call it before any file
// is sent. It fails with errs.Conflict if dirs omits one that arrived here with the tree. Idempotent.
func (src *Source) AddFound(ctx context.Context, dirs []string) error {
	dirs, err := src.withStaying(dirs)
	if err != nil || slices.Equal(src.record.Spec.Found(), dirs) {
		return err
	}
	unlock, err := src.svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := src.svc.Record()
	if r.Migration != src.id || r.Role != migration.Source {
		return errs.New(errs.Conflict, "migration %s has no copy of service %s any more", src.id, src.svc.Name)
	}
	if err := r.AddFound(dirs); err != nil {
		return err
	}
	if err := src.svc.host.here.Store.Put(r); err != nil {
		return err
	}
	src.record = r
	return nil
}

// CheckNamed fails unless the tree has the named volumes that the target expects.
func (src *Source) CheckNamed(want []workload.Volume) error { return src.record.CheckNamed(want) }

// SendImage makes sure that the target has the container's image, and reports whether it had to be sent.
func (src *Source) SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error) {
	return src.driver.Source.Send(ctx, src.svc.host.here, src.record, driver.Image, conn)
}

// SendRecords sends the container's records and returns once the target's manager is waiting for the tree. That
// manager stays locked until the verdict. Call it once, after Disarm.
func (src *Source) SendRecords(ctx context.Context, conn io.ReadWriter) error {
	_, err := src.driver.Source.Send(ctx, src.svc.host.here, src.record, driver.Records, conn)
	return err
}
