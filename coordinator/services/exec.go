package services

import (
	"context"
	"io"

	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	workerapi "drover/worker/api"
)

// This file admits `drover exec` and `drover cp` on the leader: it records each in the audit trail, and connects it
// with the workload's owner. It keeps no state, so an open command outlasts an election. Start with OpenExec.

// OpenExec starts a command or a copy in a workload, and returns its stream. Nothing starts unless the audit entry was
// recorded.
func OpenExec(ctx context.Context, n *node.Node, f *fleet.Fleet, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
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
	req.By = node.By(ctx)
	return owner.Exec(ctx, name, req)
}

func entry(name string, req workerapi.ExecRequest) record.Change {
	if c := req.Copy; c != nil {
		return record.WorkloadCopy{Name: name, Path: node.Short(c.Path), In: c.In}
	}
	return record.WorkloadExec{Name: name, Program: req.Program()}
}
