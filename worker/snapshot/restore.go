package snapshot

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/network"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/restore"
	"drover/worker/tree/pids"
)

// finishWithin is how long a cancelled restore goes on once its tree runs. To undo it would take back what the tree
// has told its clients.
const finishWithin = 30 * time.Second

// Restoration restores a tree from a checkpoint or a restore point, also for a drill.
type Restoration struct {
	Host     *resources.Host
	Driver   driver.Driver
	From     *Dir
	Manifest Manifest
	// Lazy says that this host can restore a tree before its memory is there.
	Lazy bool
	// Set is nil unless other members of its set are restored with it.
	Set *barrier.RestoreMember
}

// Run restores the tree into a new place, and leaves it in its final state. r is the record of a starting workload; it
// gets the tree, and notes for the user. u gets what undoes the restore.
func (x Restoration) Run(ctx context.Context, r *records.Record, u *resources.Undo, final migration.FinalState) error {
	h := x.Host
	free := make(chan error, 1)
	asking, end := context.WithCancel(ctx)
	defer end()
	go func() { free <- h.AddressFree(asking, r.Spec) }() // the tree stays fenced until this has finished
	if err := x.checkSocketPaths(r.Spec); err != nil {
		return err
	}
	if err := x.claim(ctx, r); err != nil {
		return err
	}
	point, err := x.bring(ctx, r, u)
	if err != nil {
		return err
	}
	if point != nil {
		defer point.close()
	}
	if r.Restoring == nil || !r.Restoring.Before.Listed() { // after a failure no record is left that would remove them
		u.Add(func(context.Context) error { return h.RemoveMountPoints(r.Spec, r.Place) })
	}
	u.Add(func(ctx context.Context) error { return x.Driver.Lifecycle.Remove(ctx, h, *r, resources.KeepFiles) })
	var k keeper.Keeper
	if err := x.Set.Prepare(ctx, func() (err error) { k, err = x.Driver.Target.Prepare(ctx, h, r); return err }); err != nil {
		return err
	}
	arrival := x.Driver.Target.Arrive(h, *r)
	if err := x.recreate(ctx, arrival, r, u); err != nil {
		return err
	}
	staged := &files.Receiver{Workload: r.Spec.Name}
	if len(x.Manifest.InMemory) > 0 {
		staged.Staging = h.Staging(r.Spec.Name)
		if err := staged.FillTmpfs(ctx, x.Manifest.InMemory, x.From.key, x.From.openCopy); err != nil {
			return err
		}
	}
	req := engine.RestoreRequest{Images: x.From.File, FinalState: final, Trial: x.From.names != nil}
	if point != nil {
		if err := point.open(ctx, r.Place.Cgroup); err != nil {
			return workerapi.Unrestorable(err)
		}
		req.Images = point.dir
		req.Lazy = point.lazily
	}
	done, err := x.usePrograms(ctx, r, &req)
	defer done()
	if err != nil {
		return workerapi.Unrestorable(err)
	}
	var hold engine.Hold
	if err := x.Set.InTurn(func() (err error) { hold, err = x.rebuild(ctx, r, k, arrival, req); return err }); err != nil {
		if x.hasPortTaken(r.Spec) { // a fresh start would fail too, and lose the memory for nothing
			return err
		}
		return workerapi.Unrestorable(err)
	}
	u.Add(hold.Abort)
	if req.Lazy {
		if _, err := restore.FillerOf(h, r.Spec.Name).Vouched(ctx, false, restore.StillFor); err != nil {
			return err
		}
	}
	if err := <-free; err != nil {
		return err
	}
	if req.Trial {
		return cmp.Or(x.Set.Wait(ctx, tried), ErrTried)
	}
	if err := x.Set.MayRun(ctx); err != nil {
		return err
	}
	if err := x.keepFiles(r, u); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := wait.WithGrace(ctx, finishWithin)
	defer cancel()
	if err := restore.Release(ctx, hold); err != nil {
		return err
	}
	s, err := k.State(ctx)
	if err != nil {
		return err
	}
	r.Runs(s.Pid, s.Birth, final == migration.Stopped)
	if final == migration.Running && x.wasLeftStopped() {
		if err := k.Continue(ctx, r.Tree(), x.Manifest.KeepStopped); err != nil {
			return err
		}
	}
	if err := errors.Join(k.Forget(ctx), staged.LeaveTmpfs(ctx)); err != nil {
		return err
	}
	if err := Reach(ctx, h, *r); err != nil || !r.Spec.IsContainer() {
		return err
	}
	starting := *r // until its manager has it
	starting.State = workload.Starting
	if err := h.Store.Put(starting); err != nil {
		return err
	}
	return arrival.Sync(ctx)
}

// wasLeftStopped reports whether drover had left the tree stopped before this checkpoint was taken. CRIU restores such
// processes as they were, whatever the final state. A stopped tree gets no restore points.
func (x Restoration) wasLeftStopped() bool {
	if x.Manifest.Point {
		return false
	}
	tasks, _ := image.ReadTasks(files.Through(x.From.images().File)) // they have just been restored
	return slices.ContainsFunc(tasks, func(t image.Task) bool {
		return t.State == image.Stopped && !slices.Contains(x.Manifest.KeepStopped, t.Pid)
	})
}

// Pids returns the numbers that the processes and threads of the stored tree have in their pid namespace.
func (d *Dir) Pids() []int { return pids.OfImages(files.Through(d.images().File)) }

// NotedPids returns the numbers that the stored tree's pid files may have: its own, and those on its host.
func (d *Dir) NotedPids(m Manifest) []int {
	if m.Pids != nil {
		return m.Pids
	}
	c, _ := image.ReadConfinement(files.Through(d.images().File)) // a point may have no images
	return slices.AppendSeq(d.Pids(), maps.Keys(c.HostPids))
}

// RunFiles is Run for a workload that is then started afresh: it brings only its files back.
func (x Restoration) RunFiles(ctx context.Context, r *records.Record, u *resources.Undo) error {
	r.Options = engine.Options{}
	if err := x.claim(ctx, r); err != nil {
		return err
	}
	if err := x.BringFiles(ctx, r, u); err != nil {
		return err
	}
	r.Notes = append(r.Notes, asideNotes(r.Restoring)...)
	if err := x.recreateEnded(ctx, r, u); err != nil {
		return err
	}
	if err := pids.RemoveStale(r.Spec.Carried(), x.From.NotedPids(x.Manifest), x.Set.InUse()); err != nil {
		r.Notes = append(r.Notes, "an old pid file may keep it from starting: "+err.Error())
	}
	if err := x.Set.MayRun(ctx); err != nil || !r.Spec.Traits().Sandboxed { // a service starts only after the restore
		return err
	}
	return x.keepFiles(r, u)
}

// rebuild restores the images of req through the keeper k, and returns while the tree is held.
func (x Restoration) rebuild(ctx context.Context, r *records.Record, k keeper.Keeper, arrival driver.Arrival, req engine.RestoreRequest) (engine.Hold, error) {
	req.Options = arrival.Options()
	if x.Host.Drill && r.Spec.Traits().Sandboxed {
		layers, err := x.Host.Cover(ctx, k, r.Spec, driver.VolumeKey)
		if err := errors.Join(err, x.mountFound(r.Spec, req.Images)); err != nil {
			return nil, err
		}
		req.Options.External = append(req.Options.External, layers...)
	}
	if len(x.Manifest.Copies) == 0 { // the volumes stay as they are, so they are not checked
		unchecked := *r
		unchecked.Place.Volumes = nil
		arrival = x.Driver.Target.Arrive(x.Host, unchecked)
	}
	var missed []string
	hold, err := restore.Restore{Host: x.Host, Record: *r, Keeper: k, Arrival: arrival, Missed: &missed}.Rebuild(ctx, req)
	r.Notes = slices.Concat(r.Notes, asideNotes(r.Restoring), missed)
	return hold, err
}

// mountFound makes a drill mount the copies of discovered directories like named volumes. The tree had no mounts there,
// and would otherwise write to this host's directories.
func (x Restoration) mountFound(s workload.Spec, images *os.File) error {
	if len(x.Manifest.Unmounted) == 0 {
		return nil
	}
	if !x.Manifest.Point {
		return errs.New(errs.Refused, "the checkpoint has its host's %s: a drill would write there", x.Manifest.Unmounted[0]).
			WithNext("drill a restore point")
	}
	visible, err := x.Host.Sees(s)
	if err != nil {
		return err
	}
	var added []image.AddedMount
	for _, at := range visible { // parent mounts, which the images lack if nothing was open in them
		if slices.ContainsFunc(x.Manifest.Unmounted, func(dir string) bool { return mounts.Below(at, dir) }) {
			added = append(added, image.AddedMount{At: at, Key: engine.SamePath + at})
		}
	}
	for i, v := range s.Volumes {
		if slices.Contains(x.Manifest.Unmounted, v.Inside) {
			added = append(added, image.AddedMount{At: v.Inside, Key: driver.VolumeKey(i)})
		}
	}
	return image.AddMounts(files.Through(images), keeper.OutputInside, added)
}

// Reach opens the network of a tree that was restored. The connections that it had in its restore point are closed;
// their peers are told in the background.
func Reach(ctx context.Context, h *resources.Host, r records.Record) error {
	at := h.Address(r.Spec)
	err := at.Publish(ctx)
	if err != nil || !r.Options.ClosedTCP || !at.Connected() {
		return err
	}
	log := h.Log.With("workload", r.Spec.Name)
	peers, err := image.Connections(h.Images(r.Spec.Name))
	if err != nil {
		log.Warn("idle clients are not told that their connections have ended", "error", err)
		return nil
	}
	h.Go(func(ctx context.Context) {
		if err := network.ResetPeers(ctx, at.NetNS(), peers); err != nil && ctx.Err() == nil {
			log.Warn("idle clients may not know that their connections have ended", "error", err)
		}
	})
	return nil
}
