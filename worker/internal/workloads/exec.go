package workloads

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/tree/execs"
)

// Exec starts a command or a copy beside a running tree. It waits for a dump that is under way.
func (h *Host) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	e, err := h.known(name)
	if err != nil {
		return nil, err
	}
	done, err := e.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	r := h.record(e)
	if err := r.MayChange("enter"); err != nil {
		return nil, err
	}
	if r.State != workload.Running {
		return nil, errs.New(errs.Conflict, "cannot enter workload %s: it is %s", name, r.State).WithNext("see `drover show %s`", name)
	}
	env, err := drivers.For(r.Spec).Inspector.Environment(r)
	if err != nil {
		return nil, err
	}
	return h.execs.Start(ctx, h.ctx, execs.Tree{Name: name, Pid: r.Pid, Birth: r.Birth, Cgroup: r.Place.Cgroup, Env: env}, req)
}

// Execs returns the commands that are open in this host's workloads.
func (h *Host) Execs() *execs.Set { return &h.execs }

// quietExecs keeps a workload's commands from disturbing its checkpoint until done is called. It ends them unless the
// tree is to go on.
func (h *Host) quietExecs(ctx context.Context, name string, final migration.FinalState) (done func(), err error) {
	if final != migration.Running {
		return h.execs.Block(ctx, name, errs.New(errs.Conflict, "the command was ended: a checkpoint leaves workload %s %s", name, final))
	}
	if err := h.execs.Disconnect(ctx, name); err != nil {
		return nil, err
	}
	return h.execs.Pause(ctx, name), nil
}

// errOutlived is the reason for ending the commands of a tree that is fenced.
var errOutlived = errs.New(errs.Conflict, "the command was ended: its workload lives on another host by now")
