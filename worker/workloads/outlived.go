package workloads

import (
	"context"

	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/records"
	"drover/worker/internal/tree/resources"
)

// Outlived fences a tree whose workload was given to another host at epoch, while this host was presumed dead. It
// freezes the processes and blocks the address. If the tree has exited, its service is stopped and disarmed instead. A
// migration's source is abandoned. A tree at epoch or later is left alone.
func (h *Host) Outlived(ctx context.Context, name string, epoch migration.Epoch) error {
	e, err := h.known(name)
	if err != nil {
		return err
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if r.Epoch < epoch && (r.State == workload.Lost || r.State == workload.Exited) {
		return h.endSuccessor(ctx, e, r)
	}
	if r.Epoch < epoch && r.IsSource() {
		return h.abandon(ctx, e, r)
	}
	if r.Epoch >= epoch || r.State != workload.Running && r.State != workload.Stopped {
		return nil
	}
	group := cgroup.Group(r.Place.Cgroup)
	if r.State == workload.Running {
		r.KeepStopped = resources.StoppedIn(r.Pids())
	}
	if err := group.Freeze(ctx); err != nil {
		return err
	}
	if err := h.here.Address(r.Spec).Fence(ctx); err != nil {
		return err
	}
	r.State, r.Migration, r.Role = workload.Fenced, "", "" // the migration to this host is over
	if err := h.store.Put(r); err != nil {
		return err
	}
	h.log.Error("a tree was fenced: its workload lives on another host by now", "workload", name, "epoch", r.Epoch, "now", epoch,
		"next", "drover rm "+name+" --host with this host's name removes it")
	return h.disarm(ctx, &r, false) // else a watchdog would end the tree, and start another
}

// Cede keeps the service manager from starting a workload that has ended here and is about to be restored on another
// host. It refuses if the manager runs it again already.
func (h *Host) Cede(ctx context.Context, name string) error {
	e, err := h.known(name)
	if err != nil {
		return err
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if r.Service.Name == "" || r.State != workload.Exited && r.State != workload.Lost {
		return nil
	}
	switch runs, err := r.Service.Runs(ctx); {
	case err != nil:
		return err
	case runs:
		return errs.New(errs.Conflict, "%s runs there again: a restored copy would be a second one", r.Service).
			WithNext("keep it, and adopt it again; or stop it with `systemctl stop %s`, and repeat the command", r.Service.Name)
	}
	return h.endSuccessor(ctx, e, r)
}

// endSuccessor stops the service of a tree that has ended, and keeps it from being started: the workload lives on
// another host, and the service manager or a boot may have started a second copy.
func (h *Host) endSuccessor(ctx context.Context, e *entry, r records.Record) error {
	if r.Service.Name == "" || r.Service.Disarmed && r.Service.Ends {
		return nil
	}
	if err := h.disarm(ctx, &r, false); err != nil {
		return err
	}
	if err := r.Service.Stop(ctx); err != nil {
		return err
	}
	r.Service.Ends = true // this is done
	if err := h.store.Put(r); err != nil {
		return err
	}
	h.log.Warn("a service is kept from being started: its workload lives on another host by now", "workload", e.name, "service", r.Service.Name)
	return nil
}
