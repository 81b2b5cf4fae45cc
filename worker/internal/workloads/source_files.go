package workloads

import (
	"cmp"
	"context"
	"io"
	"os"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver"
	"drover/worker/internal/files"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/files/programs"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree"
)

// outgoing is what a migration has sent of a tree's files. It outlives the sourceTree that began it.
type outgoing struct {
	id     migration.ID
	sender *files.Sender
	whole  files.WholeSender
	// What the target wants, besides the tree's files:
	programs *programs.Prepared
	root     *os.File // a root that is not the tree's own; nil if none is carried
}

// close frees it. o may be nil.
func (o *outgoing) close() {
	if o == nil {
		return
	}
	o.sender.Close()
	o.programs.Close()
	if o.root != nil {
		o.root.Close()
	}
}

// outgoing returns this migration's, and creates it if needed.
func (l *sourceTree) outgoing() *outgoing {
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	if l.e.outgoing == nil || l.e.outgoing.id != l.id {
		l.e.outgoing.close()
		l.e.outgoing = &outgoing{id: l.id, sender: files.NewSender(l.h.log.With("workload", l.e.name))}
	}
	return l.e.outgoing
}

// list flushes the shared volumes, and returns the directories to send, adjusted to what the target wants.
func (l *sourceTree) list() (files.List, error) {
	o, list := l.outgoing(), l.files().In(l.company())
	l.h.mu.Lock()
	wanted, root := o.programs, o.root
	l.h.mu.Unlock()
	if wanted != nil && !l.rec.Spec.Traits().OwnOutput { // only for the programs in it
		list = append(list, files.OutputDir(l.h.store.Output(l.e.name)))
	}
	for i := range list {
		if list[i].Number == files.Output {
			list[i].Skip = wanted.Spare
		}
	}
	if root != nil {
		d := files.RootDir("")
		d.Opener = func() (*os.File, error) { return files.Duplicate(root) }
		list = append(list, d)
	}
	return list, cmp.Or(files.SyncShared(l.rec.Place.Volumes), wanted.Check())
}

// Features implements tree.SourceFiles.
func (*sourceTree) Features() tree.FileFeatures {
	return tree.FileFeatures{Changes: true, Reuse: true, Supply: true}
}

// Mirror implements tree.SourceFiles.
func (l *sourceTree) Mirror(ctx context.Context, look mirror.PassOptions, out io.Writer) (found mirror.Found, err error) {
	list, err := l.list()
	if err == nil {
		found, err = l.outgoing().sender.Pass(ctx, list, l.writers, look, out)
	}
	return found, errs.Wrap(err, "carry the files of workload %s", l.e.name)
}

// Tmpfs implements tree.SourceFiles.
func (l *sourceTree) Tmpfs() (changed bool, err error) {
	if !l.rec.Spec.Traits().OwnTmpfs || l.rec.Cold != nil {
		return false, nil
	}
	here, err := l.driver.Inspector.Tmpfs(l.rec, l.opts)
	if err != nil {
		return false, errs.New(errs.KindOf(err), "look at what workload %s has mounted: %w", l.e.name, err)
	}
	return l.outgoing().sender.Meet(here), nil
}

// Ask implements tree.SourceFiles.
func (l *sourceTree) Ask(ctx context.Context, lend func(need int64) int64, conn io.ReadWriter) (int64, error) {
	list, err := l.list()
	if err != nil {
		return 0, err
	}
	return l.outgoing().sender.Ask(ctx, list, lend, conn)
}

// Carry implements tree.SourceFiles.
func (l *sourceTree) Carry(ctx context.Context, f func(files.CarriedFile, io.Reader) error) error {
	list, err := l.list()
	if err != nil {
		return errs.New(errs.KindOf(err), "carry the files of workload %s: %w", l.e.name, err)
	}
	return l.outgoing().whole.Pass(ctx, l.e.name, list, l.writers, f)
}

// Supply implements tree.SourceFiles.
func (l *sourceTree) Supply(ctx context.Context, w workerapi.Wanted) error {
	switch t := l.rec.Spec.Traits(); {
	case t.FromImage, w.Root && !t.Sandboxed:
		return errs.New(errs.Invalid, "workload %s is adopted: that cannot come along with it", l.e.name)
	case !t.OwnOutput:
		if err := os.MkdirAll(l.h.store.Output(l.e.name), 0o700); err != nil {
			return err
		}
	}
	var root *os.File
	var prepared *programs.Prepared
	var err error
	if l.rec.Cold == nil {
		prepared, err = programs.Prepare(ctx, resources.ProgramTree(l.rec), l.h.store.Output(l.e.name), w.Programs)
	}
	if err == nil && w.Root && l.rec.Place.Root == "" {
		root, err = mounts.RootOf(l.rec.Pid)
	}
	if err != nil {
		prepared.Close()
		return errs.New(errs.KindOf(err), "take the programs of workload %s along: %w", l.e.name, err)
	}
	o := l.outgoing()
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	o.programs, o.root = prepared, root
	return nil
}

// A directory that the doctor discovered is a volume on the source for one migration, and on the target permanently. It
// is not mounted: the tree sees it at its host path.

// AddFound implements tree.SourceFiles.
func (l *sourceTree) AddFound(ctx context.Context, dirs []string) error {
	if dirs = l.withStaying(dirs); slices.Equal(l.rec.Spec.Found(), dirs) {
		return nil
	}
	done, err := l.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := l.h.record(l.e)
	if r.Migration != l.id || r.Role != migration.Source {
		return errs.New(errs.Conflict, "migration %s has no tree of workload %s any more", l.id, l.e.name)
	}
	if err := r.AddFound(dirs); err != nil {
		return err
	}
	if err := l.h.store.Put(r); err != nil {
		return err
	}
	l.rec = r
	return nil
}

// SendImage implements tree.SourceContainer.
func (l *sourceTree) SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error) {
	return l.driver.Source.Send(ctx, l.h.here, l.rec, driver.Image, conn)
}

// SendRecords implements tree.SourceContainer.
func (l *sourceTree) SendRecords(ctx context.Context, conn io.ReadWriter) error {
	_, err := l.driver.Source.Send(ctx, l.h.here, l.rec, driver.Records, conn)
	return err
}
