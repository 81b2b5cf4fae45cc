package workloads

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/cgroup"
	"drover/worker/mounts"
	"drover/worker/programs"
	"drover/worker/tree"
)

var (
	_ tree.Supplier = (*lent)(nil)
	_ tree.Wanting  = (*reservation)(nil)
)

// supplied is what a migration carries because its target wants it.
type supplied struct {
	programs *programs.Prepared
	root     *os.File // a root that is not the tree's own; nil if none is carried
}

func (s supplied) close() {
	s.programs.Close()
	if s.root != nil {
		s.root.Close()
	}
}

// programTree returns r's tree for package programs.
func (r record) programTree() programs.Tree {
	pids, _ := cgroup.Group(r.Place.Cgroup).Pids() // a tree without a cgroup has ended
	return programs.Tree{Spec: r.Spec, Pid: r.Pid, Pids: pids}
}

// Supply implements tree.Supplier.
func (l *lent) Supply(ctx context.Context, w workerapi.Wanted) (err error) {
	if l.rec.Spec.Kind != workload.Run {
		return errs.New(errs.Invalid, "workload %s is adopted: no programs come along with it", l.e.name)
	}
	var s supplied
	s.programs, err = programs.Prepare(ctx, l.rec.programTree(), l.h.store.output(l.e.name), w.Programs)
	if err == nil && w.Root && l.rec.Place.Root == "" {
		s.root, err = mounts.RootOf(l.rec.Pid)
	}
	if err != nil {
		s.close()
		return errs.New(errs.KindOf(err), "take the programs of workload %s along: %w", l.e.name, err)
	}
	l.mirror() // assigns the entry's file-copy state to this migration
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	l.e.supplied = s
	return nil
}

func (l *lent) supplied() supplied {
	l.h.mu.Lock()
	defer l.h.mu.Unlock()
	return l.e.supplied
}

// refreshPrograms updates the copies of a tree's programs for a checkpoint or restore point, and returns the dump's
// external mounts. Migrations use Supply instead.
func (h *Host) refreshPrograms(ctx context.Context, r record) ([]string, error) {
	output := h.store.output(r.Spec.Name)
	if r.State != workload.Running && r.State != workload.Stopped || !programs.HasStore(output) || gonePid(r.Pid) {
		return nil, nil
	}
	external, err := programs.Refresh(ctx, r.programTree(), output)
	if err != nil {
		return nil, errs.New(errs.KindOf(err), "look at the programs of workload %s: %w", r.Spec.Name, err)
	}
	return external, nil
}

// sweepPrograms removes the copies that a tree does not use.
func (h *Host) sweepPrograms(ctx context.Context, r record) {
	if _, err := h.refreshPrograms(ctx, r); err != nil {
		h.log.Warn("copies of programs stay until the workload leaves", "workload", r.Spec.Name, "error", err)
	}
}

// Wanted implements tree.Wanting.
func (s *reservation) Wanted() *workerapi.Wanted { return s.rec.Place.Wanted }

// planIncoming returns the place for a tree that comes with a migration. It changes nothing.
func (h *Host) planIncoming(ctx context.Context, inv workerapi.Inventory) (p place, err error) {
	var w *workerapi.Wanted
	if h.cfg.Wants != nil && inv.Spec.Kind == workload.Run {
		if w, err = h.cfg.Wants(ctx, inv); err != nil {
			return p, err
		}
	}
	if w != nil && w.Root {
		p.Root = h.store.root(inv.Spec.Name)
	}
	p, err = h.plan(inv.Spec, true, p)
	p.Wanted = w
	return p, err
}

// awaitPrograms creates mount points for incoming programs. used lists the host mounts that the tree has; CRIU would
// not find a mount point in any other.
func (h *Host) awaitPrograms(r *record, used []string) error {
	if r.Place.Wanted == nil {
		return nil
	}
	seen, err := mounts.Own()
	if err != nil {
		return err
	}
	return h.makeStubs(r, slices.DeleteFunc(slices.Clone(r.Place.Wanted.Programs), func(file string) bool {
		m, ok := seen.At(file)
		return ok && r.Spec.SeesMounts() && m.Mountpoint != "/" && !slices.Contains(used, m.Mountpoint)
	}))
}

// makeStubs creates mount points for copied programs that this host lacks, and records which paths can be covered. A
// stub stays until the last tree that needs it is gone.
func (h *Host) makeStubs(r *record, paths []string) error {
	if r.Place.Root != "" || len(paths) == 0 { // a root brings its mount points
		r.Place.Covered = paths
		return nil
	}
	h.near.points.Lock()
	defer h.near.points.Unlock()
	root, err := openRoot(r.Spec)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	for _, file := range paths {
		for _, at := range ancestry(file) {
			if (programs.Missing(root, at) || h.needsStub(r.Spec, at)) && !slices.Contains(r.Place.Stubs, at) {
				r.Place.Stubs = append(r.Place.Stubs, at)
			}
		}
	}
	if err := h.put(h.entry(r.Spec.Name), *r); err != nil {
		return err
	}
	for _, file := range paths {
		if programs.MakeMountPoint(root, file) {
			r.Place.Covered = append(r.Place.Covered, file)
		}
	}
	return nil
}

// needsStub reports whether another tree with the same root has a stub at that path.
func (h *Host) needsStub(s workload.Spec, at string) bool {
	return h.anyOther(s.Name, func(r record) bool {
		return (r.alive() || r.State == reserved) && rootfs(r.Spec) == rootfs(s) && slices.Contains(r.Place.Stubs, at)
	})
}

// removeStubs removes the stubs of a tree that has exited or moved away.
func (h *Host) removeStubs(s workload.Spec, p place) {
	if len(p.Stubs) == 0 {
		return
	}
	e := h.entry(s.Name)
	h.near.points.Lock()
	defer h.near.points.Unlock()
	h.mu.Lock()
	e.rec.Place.Stubs = nil // else two trees that leave at once would leave them to each other
	h.mu.Unlock()
	root, err := openRoot(s)
	if err != nil {
		return // the root is gone, and the stubs with it
	}
	defer unix.Close(root)
	for _, at := range slices.Backward(p.Stubs) {
		if !h.needsStub(s, at) && !h.mountsAt(s.Name, filepath.Join(rootfs(s), at)) {
			programs.RemoveStub(root, at)
		}
	}
}

// withPrograms makes a migration's restore use the received program copies, once its images are complete.
func (r rebuilder) withPrograms(req engine.RestoreRequest) engine.RestoreRequest {
	ready, output := req.AtReady, r.h.store.output(r.spec.Name)
	if ready == nil || r.place.Wanted == nil {
		return req
	}
	req.AtReady = func(ctx context.Context) (bool, error) {
		lazy, err := ready(ctx)
		if err != nil {
			return false, err
		}
		plan, err := programs.ReadPlan(output)
		if plan == nil {
			return lazy, err
		}
		return lazy, plan.Rebind(through(req.Images), output, r.place.Covered)
	}
	return req
}

// rebindCheckpoint points a checkpoint's images at the program copies. That must happen before sealing.
func (h *Host) rebindCheckpoint(r record, images *os.File) error {
	output := h.store.output(r.Spec.Name)
	plan, err := programs.ReadPlan(output)
	if plan == nil {
		return err
	}
	return plan.Rebind(through(images), output, plan.Paths())
}

// restorePrograms makes a restore use the program copies in its checkpoint or restore point.
func (h *Host) restorePrograms(r *record, m manifest, req *engine.RestoreRequest) error {
	if len(m.Copies) == 0 { // the output is not the checkpoint's
		return nil
	}
	output := h.store.output(r.Spec.Name)
	plan, err := programs.ReadPlan(output)
	if plan == nil {
		return err
	}
	if err := h.makeStubs(r, plan.Paths()); err != nil {
		return err
	}
	if m.Point {
		return plan.Rebind(through(req.Images), output, r.Place.Covered)
	}
	for _, file := range plan.Paths() {
		if !slices.Contains(r.Place.Covered, file) {
			return errs.New(errs.Refused, "the checkpoint's copy of %s cannot be mounted there on this host", file).
				WithNext("put any regular file at that path, with no link on the way to it")
		}
	}
	external, err := programs.Mounts(through(req.Images), output)
	req.Options.External = append(req.Options.External, external...)
	return err
}
