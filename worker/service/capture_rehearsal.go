package service

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/worker/snapshot"
)

// sendFiles writes a workload's files to out, as snapshot.SendFiles does. It changes nothing, and takes no lock.
func (h *Host) sendFiles(ctx context.Context, name string, ports []int, out io.Writer) error {
	svc, err := h.listed(name)
	if err != nil {
		return err
	}
	r := svc.Record()
	if !r.Alive() {
		return errs.New(errs.Conflict, "service %s is %s", name, r.State).WithNext("see `drover show %s`", name)
	}
	if r, err = svc.withFound(ctx, r, true); err != nil {
		return err
	}
	return snapshot.SendFiles(ctx, svc.subject(ctx, r), ports, out)
}
