package workloads

import (
	"context"
	"errors"
	"os"
	"reflect"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/worker/internal/accounts"
	"drover/worker/keeper"
	"drover/worker/oci"
)

// Start starts or adopts spec's tree and returns when it runs, or has ended at once. Repeating it with the same spec
// and epoch changes nothing. On an error nothing of it is left.
func (h *Host) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	st, err := h.start(ctx, spec.Unresolved(), epoch)
	if err != nil || spec.Kind != workload.Run {
		return st, err
	}
	e := h.entry(spec.Name)
	h.mu.Lock()
	exit := e.exit
	h.mu.Unlock()
	if endsAtOnce(ctx, st, exit) {
		notes := st.Notes
		st = h.status(e)
		st.Notes = notes
	}
	return st, nil
}

const (
	// startGrace is how long a new tree is watched, so that a command that fails at once is not reported as running.
	startGrace = 100 * time.Millisecond
	// recordWithin bounds the wait for an exit to be recorded.
	recordWithin = 5 * time.Second
)

// endsAtOnce reports whether a new tree ends within startGrace. exit is closed once its end is recorded.
func endsAtOnce(ctx context.Context, st workload.Status, exit <-chan struct{}) bool {
	exits := func(within time.Duration) bool {
		select {
		case <-exit:
			return true
		case <-time.After(within):
		case <-ctx.Done():
		}
		return false
	}
	return st.State == workload.Running && (exits(startGrace) || gonePid(st.Pid) && exits(recordWithin))
}

func (h *Host) start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	if err := spec.Validate(); err != nil {
		return workload.Status{}, err
	}
	if _, _, err := keeper.IDs(spec.User); err != nil && !accounts.Named(spec.User) {
		return workload.Status{}, err
	}
	e := h.entry(spec.Name)
	done, err := e.take(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer done()
	old := h.record(e)
	if same, err := old.startable(spec, epoch); same || err != nil {
		return h.status(e), err
	}
	if old.Service.returns(); old.Service.Returns { // its earlier workload is gone
		if err := h.put(e, old); err != nil {
			return workload.Status{}, err
		}
		if err := h.giveBackLocked(ctx, e); err != nil {
			return workload.Status{}, err
		}
		old = h.record(e)
	}
	if err := h.retireRoot(old); err != nil {
		return workload.Status{}, err
	}
	begin := h.run
	if spec.Kind == workload.Adopt {
		begin = h.adopt
	}
	if err := h.replaceTree(ctx, e, old, record{Spec: spec, Epoch: epoch, State: workload.Starting, Boot: h.boot}, begin); err != nil {
		return workload.Status{}, errs.New(errs.KindOf(err), "start workload %s: %w", spec.Name, err)
	}
	h.log.Info("workload started", "workload", spec.Name, "epoch", epoch, "pid", h.record(e).Pid)
	st := h.status(e)
	st.Notes = append(h.sharedWith(spec), h.record(e).Notes...)
	return st, nil
}

// startable checks that spec may be started over record r. same is true if this very start has already happened.
func (r record) startable(spec workload.Spec, epoch migration.Epoch) (same bool, err error) {
	if err := r.notOlder(epoch); err != nil {
		return false, err
	}
	known := r.State != gone && r.State != reserved
	switch {
	case known && epoch == r.Epoch && reflect.DeepEqual(r.Spec.Unresolved(), spec):
		return true, nil
	case r.State == reserved:
		return false, errs.New(errs.Conflict, "workload %s is just moving to this host, with migration %s", spec.Name, r.Migration)
	case r.alive():
		return false, errs.New(errs.Conflict, "workload %s is on this host already, %s", spec.Name, r.State).WithNext("choose another name, or stop it with `drover stop %s`", spec.Name)
	case known && epoch == r.Epoch:
		return false, errs.New(errs.Conflict, "workload %s has %s on this host and is still listed", spec.Name, r.State).WithNext("remove it with `drover rm %s`", spec.Name)
	}
	return false, nil
}

// replaceTree replaces old, which has no living tree, with r; begin creates the place and the tree. On failure it
// undoes everything and restores old. The caller holds e's turn.
func (h *Host) replaceTree(ctx context.Context, e *entry, old, r record, begin func(context.Context, *record, *undo) error) error {
	var u undo
	defer u.run(ctx, h)
	u.add(func(context.Context) error { return h.put(e, old) })
	h.removeStubs(old.Spec, old.Place)  // of a tree that went down with its host
	r.Place.Volumes = old.Place.Volumes // their files are those that the last tree left
	if err := h.put(e, r); err != nil {
		return err
	}
	if err := begin(ctx, &r, &u); err != nil {
		return err
	}
	r.Started = time.Now().UTC()
	if err := h.put(e, r); err != nil {
		return err
	}
	u.keep()
	h.follow(e)
	return nil
}

// claim plans the place of r's tree, whose files are on this host, and records it before anything of it is made.
func (h *Host) claim(r *record) error {
	p, err := h.plan(r.Spec, false, r.Place)
	if err != nil {
		return err
	}
	if err := p.mayUse(); err != nil {
		return err
	}
	r.Place = p
	return h.put(h.entry(r.Spec.Name), *r)
}

// run starts r's command.
func (h *Host) run(ctx context.Context, r *record, u *undo) (err error) {
	if err := h.addressFree(ctx, r.Spec); err != nil {
		return err
	}
	image, fromImage := oci.Find(r.Spec.Rootfs)
	if fromImage {
		r.Place.Root = h.store.root(r.Spec.Name)
	} else if _, err := os.Stat(r.Spec.Rootfs); err != nil && r.Spec.Rootfs != "" {
		return errs.New(errs.NotFound, "there is no directory or OCI image %s on this host", r.Spec.Rootfs).
			WithNext("put it there, or choose another --rootfs or --host")
	} else if len(r.Spec.Command) == 0 {
		return errs.New(errs.Invalid, "it has no command, and %s is no OCI image on this host", r.Spec.Rootfs).
			WithNext("put the command after --")
	}
	if err := h.claim(r); err != nil {
		return err
	}
	if err := errors.Join(h.dropRoot(r.Spec.Name), h.clearOutput(r.Spec.Name)); err != nil {
		return err
	}
	u.add(func(ctx context.Context) error { return h.tearDown(ctx, r.Spec, r.Place, dropOutput) })
	launch := keeper.Launch{Spec: r.Spec, Output: h.store.output(r.Spec.Name)}
	if fromImage {
		if launch.Spec, err = h.unpackImage(ctx, *r, image); err != nil {
			return err
		}
	}
	if err := resolveUser(ctx, r, &launch); err != nil {
		return err
	}
	if r.Spec.UserName != "" { // a worker that dies now may yet find the tree running
		if err := h.put(h.entry(r.Spec.Name), *r); err != nil {
			return err
		}
	}
	k, err := h.make(ctx, launch.Spec, &r.Place, false)
	if err != nil {
		return err
	}
	if err := r.setLimits(); err != nil {
		return err
	}
	var ns *os.File
	if path := h.netns(r.Spec); path != "" {
		if ns, err = os.Open(path); err != nil {
			return errs.New(errs.Failed, "open the network namespace: %w", err)
		}
		defer ns.Close()
	}
	for _, v := range r.Place.mounted() {
		launch.Volumes = append(launch.Volumes, keeper.Mount{Host: v.At(), Inside: v.Inside})
	}
	if launch.Mounts, err = h.sees(r.Spec); err != nil {
		return err
	}
	s, err := k.Start(ctx, launch, ns)
	if err != nil {
		return err
	}
	r.State, r.Pid, r.Birth = workload.Running, s.Pid, s.Birth
	return h.unfence(ctx, r.Spec)
}

// clearOutput removes the output of an earlier tree of that name.
func (h *Host) clearOutput(name string) error {
	if err := errors.Join(h.dropOutputAside(name), os.RemoveAll(h.store.output(name)), h.forgetAsides()); err != nil {
		return errs.New(errs.Failed, "clear the output of workload %s: %w", name, err)
	}
	return nil
}

// tree returns r's tree for an engine.
func (r record) tree() engine.Tree {
	return engine.Tree{Pid: r.Pid, Cgroup: r.Place.Cgroup, Lock: r.Place.Lock}
}
