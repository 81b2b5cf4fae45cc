// Package execs admits `drover exec` and `drover cp` on the leader: it records each in the audit trail, and connects it
// with the workload's owner. It keeps no state, so an open command outlasts an election. Start with Open.
package execs

import (
	"context"
	"errors"
	"io"

	"drover/coordinator/internal/base"
	"drover/coordinator/internal/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// Open starts a command or a copy in a workload, and returns its stream. Nothing starts unless the audit entry was
// recorded.
func Open(ctx context.Context, n *base.Node, f *fleet.Fleet, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	w, err := n.Workload(name)
	if err != nil {
		return nil, err
	}
	owner, err := f.Awake(w.Owner)
	if err != nil {
		return nil, err
	}
	if err := n.Record(ctx, entry(name, req)); err != nil {
		return nil, err
	}
	req.By = base.By(ctx)
	stream, err := owner.Exec(ctx, name, req)
	if errors.Is(err, rpc.ErrUnknownCall) {
		return nil, errs.New(errs.Refused, "%s is on %s, which runs an older release of drover and cannot enter it", name, w.Owner).
			WithNext("upgrade drover on %s: its services run on meanwhile", w.Owner)
	}
	return stream, err
}

func entry(name string, req workerapi.ExecRequest) record.Change {
	if c := req.Copy; c != nil {
		return record.WorkloadCopy{Name: name, Path: base.Short(c.Path), In: c.In}
	}
	return record.WorkloadExec{Name: name, Program: req.Program()}
}
