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
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/local"
	"drover/worker/files/mirror"
	"drover/worker/files/programs"
	"drover/worker/host/mounts"
	"drover/worker/resources"
)

// outgoing returns what this migration has sent so far. It drops the state of an earlier migration.
type outgoing struct {
	id     migration.ID
	sender *files.Sender
	local  *local.Sender // nil unless local files were offered
	// What the target wants, besides the tree's files:
	programs *programs.Prepared
	root     *os.File // a root that is not the tree's own; nil if none is carried
}

// close frees the open files. o may be nil.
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
func (src *Source) outgoing() *outgoing {
	mv := src.svc.host
	mv.mu.Lock()
	defer mv.mu.Unlock()
	if mv.outgoing == nil {
		mv.outgoing = map[*Service]*outgoing{}
	}
	if o := mv.outgoing[src.svc]; o == nil || o.id != src.id {
		o.close()
		mv.outgoing[src.svc] = &outgoing{id: src.id, sender: files.NewSender(mv.log.With("workload", src.svc.Name))}
	}
	return mv.outgoing[src.svc]
}

// list flushes the shared volumes, and returns the directories to send, adjusted to what the target wants.
func (src *Source) list() (files.List, error) {
	o, list := src.outgoing(), src.files().In(src.commonVolumes())
	src.svc.host.mu.Lock()
	wanted, root := o.programs, o.root
	src.svc.host.mu.Unlock()
	if wanted != nil && !src.rec.Spec.Traits().OwnOutput { // only for the programs in it
		list = append(list, files.OutputDir(src.svc.host.here.Store.Output(src.svc.Name)))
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
	return list, cmp.Or(files.SyncShared(src.rec.Place.Volumes), wanted.Check())
}

// Mirror writes to out the changes that bring the target's copy of the files up to date. It also flushes shared
// volumes, so that every host sees what was written to them. After an error the state of the copy is undefined.
func (src *Source) Mirror(ctx context.Context, pass mirror.PassOptions, out io.Writer) (found mirror.Found, err error) {
	list, err := src.list()
	if picker := src.outgoing().local; picker != nil && err == nil {
		var dir files.Dir
		dir, err = picker.Dir(ctx, pass.When)
		list = append(list, dir)
	}
	if err == nil {
		found, err = src.outgoing().sender.Pass(ctx, list, src.writers, pass, out)
	}
	return found, errs.Wrap(err, "carry the files of service %s", src.svc.Name)
}

// OfferLocal offers the host's local files to TargetFiles.TakeLocal at the other end of conn. Mirror then sends those
// that the target wants. For a target that cannot take any, conn is nil: it then fails if the tree needs some.
func (src *Source) OfferLocal(ctx context.Context, target string, conn io.ReadWriter) (err error) {
	if conn == nil {
		return src.svc.host.local.MayGoWithout(ctx, src.rec, target)
	}
	src.outgoing().local, err = src.svc.host.local.Offer(ctx, src.rec, conn)
	return err
}

// Tmpfs finds the tree's own tmpfs mounts and reports whether the set changed since the last call. From then on
// Mirror sends their files too, and Options excludes them from the dump.
func (src *Source) Tmpfs() (changed bool, err error) {
	if !src.rec.Spec.Traits().OwnTmpfs || src.rec.Cold != nil {
		return false, nil
	}
	here, err := src.driver.Inspector.Tmpfs(src.rec, src.opts)
	if err != nil {
		return false, errs.New(errs.KindOf(err), "inspect what service %s has mounted: %w", src.svc.Name, err)
	}
	return src.outgoing().sender.Meet(here), nil
}

// Ask asks TargetFiles.Tell at the other end of conn for earlier versions of the tree's files, before any is sent.
// reserve grants memory for their digests. Ask returns the bytes that the target has; after an error none of them is
// used.
func (src *Source) Ask(ctx context.Context, reserve func(need int64) int64, conn io.ReadWriter) (int64, error) {
	list, err := src.list()
	if err != nil {
		return 0, err
	}
	return src.outgoing().sender.Ask(ctx, list, reserve, conn)
}

// Supply makes Mirror also send what the target wants, and any deleted programs. Call it once, before Ask and
// Mirror.
func (src *Source) Supply(ctx context.Context, w workerapi.Wanted) error {
	switch t := src.rec.Spec.Traits(); {
	case src.rec.Spec.IsContainer(), w.Root && !t.Sandboxed:
		return errs.New(errs.Invalid, "service %s is adopted: that cannot come along with it", src.svc.Name)
	case !t.OwnOutput:
		if err := os.MkdirAll(src.svc.host.here.Store.Output(src.svc.Name), 0o700); err != nil {
			return err
		}
	}
	var root *os.File
	var prepared *programs.Prepared
	var err error
	if src.rec.Cold == nil {
		prepared, err = programs.Prepare(ctx, resources.ProgramTree(src.rec), src.svc.host.here.Store.Output(src.svc.Name), w.Programs)
	}
	if err == nil && w.Root && src.rec.Place.Root == "" {
		root, err = mounts.RootOf(src.rec.Pid)
	}
	if err != nil {
		prepared.Close()
		return errs.New(errs.KindOf(err), "take the programs of service %s along: %w", src.svc.Name, err)
	}
	o := src.outgoing()
	src.svc.host.mu.Lock()
	defer src.svc.host.mu.Unlock()
	o.programs, o.root = prepared, root
	return nil
}

// A directory that the doctor discovered is a volume on the source for one migration, and on the target permanently. It
// is not mounted: the tree sees it at its host path.

// AddFound sets the tree's discovered volumes (workload.Spec.Found) to dirs, until Return. Call it before any file
// is sent. It fails with errs.Conflict if dirs omits one that arrived here with the tree. Idempotent.
func (src *Source) AddFound(ctx context.Context, dirs []string) error {
	dirs, err := src.withStaying(dirs)
	if err != nil || slices.Equal(src.rec.Spec.Found(), dirs) {
		return err
	}
	unlock, err := src.svc.Lock(ctx)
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
	src.rec = r
	return nil
}

// CheckNamed fails unless the tree has the named volumes that the target expects.
func (src *Source) CheckNamed(want []workload.Volume) error { return src.rec.CheckNamed(want) }

// SendImage makes sure that the target has the container's image, and reports whether it had to be sent.
func (src *Source) SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error) {
	return src.driver.Source.Send(ctx, src.svc.host.here, src.rec, driver.Image, conn)
}

// SendRecords sends the container's records and returns once the target's manager is waiting for the tree. That
// manager stays locked until the verdict. Call it once, after Disarm.
func (src *Source) SendRecords(ctx context.Context, conn io.ReadWriter) error {
	_, err := src.driver.Source.Send(ctx, src.svc.host.here, src.rec, driver.Records, conn)
	return err
}
