// Package execs admits `drover exec` and `drover cp` on the leader: it records each in the audit trail, and connects it
// with the workload's owner. It keeps no state, so an open command outlasts an election. Start with OpenExec.
package execs

import (
	"context"
	"io"

	"drover/coordinator/internal/base"
	"drover/coordinator/internal/fleet"
	"drover/coordinator/record"
	workerapi "drover/worker/api"
)

// OpenExec starts a command or a copy in a workload, and returns its stream. Nothing starts unless the audit entry was
// recorded.
func OpenExec(ctx context.Context, n *base.Node, f *fleet.Fleet, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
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
	return owner.Exec(ctx, name, req)
}

func entry(name string, req workerapi.ExecRequest) record.Change {
	if c := req.Copy; c != nil {
		return record.WorkloadCopy{Name: name, Path: base.Short(c.Path), In: c.In}
	}
	return record.WorkloadExec{Name: name, Program: req.Program()}
}
