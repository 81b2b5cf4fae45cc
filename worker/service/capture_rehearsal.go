package service

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/worker/snapshot"
)

// SendFiles writes a workload's files to out, as snapshot.SendFiles does. It changes nothing, and takes no lock.
func (ca *Capturer) SendFiles(ctx context.Context, name string, ports []int, out io.Writer) error {
	e, err := ca.Registry.Listed(name)
	if err != nil {
		return err
	}
	r := e.Record()
	if !r.Alive() {
		return errs.New(errs.Conflict, "service %s is %s", name, r.State).WithNext("see `drover show %s`", name)
	}
	if r, err = ca.withFound(ctx, r, true); err != nil {
		return err
	}
	return snapshot.SendFiles(ctx, ca.subject(ctx, r), ports, out)
}
