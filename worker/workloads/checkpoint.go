package workloads

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/atrest"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/cgroup"
)

// Checkpoint writes a complete image of a tree into dir, with copies of its output and private volumes as of the same
// instant. If anything fails before the checkpoint is complete, the tree resumes.
func (h *Host) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	var report workerapi.CheckpointReport
	final, err := final.Resolve(migration.OpSnapshotDump)
	if err != nil {
		return report, err
	}
	e, err := h.known(name)
	if err != nil {
		return report, err
	}
	done, err := e.take(ctx)
	if err != nil {
		return report, err
	}
	defer done()
	r := h.record(e)
	if err := r.mayChange("checkpoint"); err != nil {
		return report, err
	}
	if r.State != workload.Running && r.State != workload.Stopped {
		return report, errs.New(errs.Conflict, "workload %s is %s: there is no tree to checkpoint", name, r.State).WithNext("see `drover show %s`", name)
	}
	if err := h.cfg.Fit(); err != nil {
		return report, errs.New(errs.KindOf(err), "checkpoint workload %s: %w", name, err)
	}
	if err := r.Spec.OnlyMoves("checkpointed"); err != nil {
		return workerapi.CheckpointReport{}, err
	}
	if r, err = h.mayDump(ctx, e); err != nil {
		return report, err
	}
	if err := h.checkOutsideVolumes(dir, r); err != nil {
		return report, err
	}
	d, err := takeCheckpointDir(dir)
	if err != nil {
		return report, err
	}
	if err := h.disarm(ctx, e, &r, final == migration.Dead); err != nil { // a watchdog would kill a paused tree
		return report, errors.Join(err, d.clear())
	}
	report, err = h.checkpoint(ctx, e, r, d, final)
	if err != nil || final == migration.Running {
		r = h.record(e)
		r.Service.returns()
		if r.Service.Returns {
			err = errors.Join(err, h.put(e, r))
			h.giveBack(e)
		}
	}
	if err != nil {
		return report, errs.New(errs.KindOf(err), "checkpoint workload %s: %w", name, err)
	}
	return report, nil
}

// checkpoint fills dir and closes it. If the final state is not applied, it resumes the tree and then clears dir.
func (h *Host) checkpoint(ctx context.Context, e *entry, r record, dir *checkpointDir, final migration.FinalState) (workerapi.CheckpointReport, error) {
	report := workerapi.CheckpointReport{Dir: dir.path(), Final: final}
	hold, m, err := h.beginCheckpoint(ctx, r, dir, final)
	// A tree that keeps running need not wait for the digests. Otherwise the checkpoint must be on disk first.
	if err == nil && final == migration.Running {
		report.Stats, err = commit(ctx, hold)
	}
	if err == nil {
		report.Digest, report.Bytes, err = seal(ctx, dir, m)
	}
	mayDie := false // the hold was lost, so the tree may be dead
	if err == nil && final != migration.Running {
		report.Stats, err = commit(ctx, hold)
		mayDie = final == migration.Dead && errors.Is(err, engine.ErrLost)
	}
	if err != nil {
		over := false
		err = errors.Join(err, h.resumeAfterCheckpoint(context.WithoutCancel(ctx), e, func(undone bool) {
			over = true
			if (!undone || mayDie) && final != migration.Running { // these images may be the only copy
				dir.Close()
			} else if err := dir.clear(); err != nil {
				h.log.Warn("cannot clear a failed checkpoint", "workload", e.name, "error", err)
			}
		}))
		if !over { // it is cleared later, so note now which files are ours
			err = errors.Join(err, dir.settle())
		}
		return report, err
	}
	defer dir.Close()
	err = h.afterCheckpoint(ctx, e, r, final, m.KeepStopped)
	if err == nil {
		err = h.client(e.name).Forget(ctx)
	}
	if err != nil { // the final state was applied; retry recording it
		err = h.resumeAfterCheckpoint(context.WithoutCancel(ctx), e, func(bool) {})
	}
	return report, errors.Join(err, closeToOthers(dir))
}

// beginCheckpoint dumps the tree into dir and returns its hold and manifest.
func (h *Host) beginCheckpoint(ctx context.Context, r record, dir *checkpointDir, final migration.FinalState) (engine.Hold, manifest, error) {
	r, err := h.withFound(ctx, r)
	if errs.KindOf(err) == errs.Refused {
		h.log.Warn("a checkpoint holds only the workload's volumes", "workload", r.Spec.Name, "why", err)
	} else if err != nil {
		return nil, manifest{}, err
	}
	if err := h.checkOutsideVolumes(dir.path(), r); err != nil {
		return nil, manifest{}, err
	}
	m := manifest{Format: 1, Spec: r.Spec, Epoch: r.Epoch, Final: final, Made: time.Now().UTC(), KeepStopped: r.KeepStopped}
	if m.Options, err = h.dumpOptions(ctx, r); err != nil {
		return nil, m, err
	}
	pids, err := cgroup.Group(r.Place.Cgroup).Pids()
	if err != nil {
		return nil, m, err
	}
	if r.State != workload.Stopped {
		m.KeepStopped = stoppedIn(pids)
	}
	k := h.client(r.Spec.Name)
	features, err := k.Probe(ctx)
	if err != nil {
		return nil, m, err
	}
	m.Engine = features.Version
	req := engine.DumpRequest{Tree: r.tree(), Options: m.Options, FinalState: final, Images: dir.file}
	var files *fileCopier // nil if there are none to copy
	if hasFiles(r.Spec) {
		if files, err = h.newFileCopier(ctx, r, dir); err != nil {
			return nil, m, err
		}
		defer files.source.Close()
		if err := files.whileRunning(ctx); err != nil {
			return nil, m, err
		}
		req.AtFreeze = files.atFreeze
	}
	gate := h.shut(r, final == migration.Running || r.Spec.Address == "")
	defer h.tasks.Go(gate.Open) // the frozen tree does not wait for it
	if err := gate.Drain(ctx); err != nil {
		return nil, m, err
	}
	hold, err := h.dumping(k, r).Dump(ctx, req)
	if err == nil {
		err = image.MapReservations(fmt.Sprintf("/proc/self/fd/%d", dir.file.Fd())) // its path may lead elsewhere by now
	}
	if err == nil {
		err = h.rebindCheckpoint(r, dir.file)
	}
	if err == nil && files != nil {
		m.Format = 2
		m.Copies, err = files.last(ctx)
	}
	m.noteNetwork(dir.file)
	return hold, m, err
}

func commit(ctx context.Context, hold engine.Hold) (engine.Stats, error) {
	stats, err := hold.Commit(ctx)
	if err != nil {
		return stats, errs.New(errs.KindOf(err), "apply the final state: %w", err)
	}
	return stats, nil
}

// afterCheckpoint records the effect of the final state. It runs before the dump's note is removed, so it can be
// repeated after a crash. A dead tree's exit is recorded by follow.
func (h *Host) afterCheckpoint(ctx context.Context, e *entry, r record, final migration.FinalState, stopped []int) error {
	switch final {
	case migration.Stopped:
		if err := h.recordNetworkLock(&r); err != nil {
			return err
		}
		r.State, r.KeepStopped = workload.Stopped, stopped
		return h.put(e, r)
	case migration.Dead:
		if err := h.unlockDead(ctx, h.client(e.name), r); err != nil {
			return err
		}
		return cgroup.Group(r.Place.Cgroup).Kill(ctx)
	}
	return nil
}

// Restore restores a workload's tree and files from a checkpoint directory. Existing files in their place are set
// aside.
func (h *Host) Restore(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret,
) (workload.Status, error) {
	return h.restoreAs(ctx, name, dir, final, epoch, key, func(m *manifest) error {
		if m.Spec.Name != name {
			return errs.New(errs.Invalid, "checkpoint %s is of workload %s, not %s", dir, m.Spec.Name, name)
		}
		return nil
	})
}

// restoreAs is Restore with a hook, as, that checks or changes the manifest.
func (h *Host) restoreAs(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret, as func(*manifest) error,
) (workload.Status, error) {
	final, err := final.Resolve(migration.OpRestore)
	if err != nil {
		return workload.Status{}, err
	}
	if err := workload.ValidName("workload", name); err != nil {
		return workload.Status{}, err
	}
	e := h.entry(name)
	done, err := e.take(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer done()
	old := h.record(e)
	if err := old.notOlder(epoch); err != nil {
		return workload.Status{}, err
	}
	if old.alive() || old.State == reserved {
		return h.status(e), errs.New(errs.Conflict, "workload %s is on this host, %s", name, old.State).WithNext("stop it with `drover stop %s`", name)
	}
	images, m, err := unseal(ctx, dir, key)
	if err != nil {
		return workload.Status{}, err
	}
	defer images.Close()
	if err := as(&m); err != nil {
		return workload.Status{}, err
	}
	if err := m.restorableBy(h.cfg.features(ctx)); err != nil {
		return workload.Status{}, err
	}
	if err := h.mayRestore(ctx, e, &old); err != nil {
		return workload.Status{}, err
	}
	r := record{
		Spec: m.Spec, Epoch: epoch, State: workload.Starting, Boot: h.boot, KeepStopped: m.KeepStopped, Options: m.Options, Service: old.Service,
	}
	if len(m.Copies) > 0 {
		r.Restoring = &restoring{Before: old}
	}
	if slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == rootVolume }) {
		r.Place.Root = h.store.root(name)
	}
	var notes []string
	begin := func(ctx context.Context, r *record, u *undo) error {
		if err := h.restore(ctx, r, u, images, m, final); err != nil {
			return err
		}
		notes, r.Restoring = append(r.Restoring.notes(), r.Notes...), nil
		return nil
	}
	if err := h.replaceTree(ctx, e, old, r, begin); err != nil {
		return workload.Status{}, errs.New(errs.KindOf(err), "restore workload %s from %s: %w", name, dir, err)
	}
	st := h.status(e)
	st.Notes = notes
	return st, nil
}

func (h *Host) restore(ctx context.Context, r *record, u *undo, from *checkpointDir, m manifest, final migration.FinalState) (err error) {
	free := make(chan error, 1)
	asking, end := context.WithCancel(ctx)
	defer end()
	go func() { free <- h.addressFree(asking, r.Spec) }() // the tree stays fenced until this has finished
	if err := h.claim(r); err != nil {
		return err
	}
	if len(m.Copies) > 0 {
		if err := h.bringFiles(ctx, r, u, from, m); err != nil {
			return err
		}
	}
	u.add(func(ctx context.Context) error { return h.tearDown(ctx, r.Spec, r.Place, keepFiles) })
	k, err := h.make(ctx, r.Spec, &r.Place, true)
	if err != nil {
		return err
	}
	at := &reservation{h: h, e: h.entry(r.Spec.Name), rec: *r, client: k}
	if len(m.InMemory) > 0 {
		if err := at.restoreTmpfs(ctx, from, m.InMemory); err != nil {
			return err
		}
	}
	images, lazily := from.file, false
	if m.Point {
		p, err := at.assemble(ctx, from, m)
		if err != nil {
			return err
		}
		defer p.close()
		images, lazily = p.dir, p.lazily
	}
	req := engine.RestoreRequest{Images: images, Options: h.restoreOptions(*r), FinalState: final, Cgroup: r.Place.Cgroup, Lazy: lazily}
	if err := h.restorePrograms(r, m, &req); err != nil {
		return err
	}
	if h.isDrill() {
		layers, err := h.cover(ctx, k, r.Spec)
		if err := errors.Join(err, h.mountFound(r.Spec, m, images)); err != nil {
			return err
		}
		req.Options.External = append(req.Options.External, layers...)
	}
	if path := h.netns(r.Spec); path != "" {
		ns, err := os.Open(path)
		if err != nil {
			return err
		}
		defer ns.Close()
		req.Inherit = map[string]*os.File{netKey: ns}
	}
	rebuild := h.rebuilder(k, *r)
	if len(m.Copies) == 0 {
		rebuild.volumes = nil // they stay as they are
	}
	with := h.restorer(rebuild, *r)
	hold, err := with.Restore(ctx, req)
	if err != nil {
		return err
	}
	u.add(hold.Abort)
	r.Notes = with.missed
	if lazily {
		if err := at.vouched(ctx); err != nil {
			return err
		}
	}
	if err := <-free; err != nil {
		return err
	}
	if err := commitVouched(ctx, hold); err != nil {
		return err
	}
	if err := k.Forget(ctx); err != nil {
		return err
	}
	if len(m.InMemory) > 0 {
		if err := at.leaveTmpfs(ctx); err != nil {
			return err
		}
	}
	s, err := k.State(ctx)
	if err != nil {
		return err
	}
	r.State, r.Pid, r.Birth = workload.Running, s.Pid, s.Birth
	if final == migration.Stopped {
		r.State = workload.Stopped
	} else {
		r.KeepStopped = nil
	}
	return h.reach(ctx, *r)
}
