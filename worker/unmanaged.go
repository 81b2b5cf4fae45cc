package worker

import (
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/process"
)

// inspectionsAtOnce is how many trees ExamineAll inspects at a time. An inspection mostly waits.
const inspectionsAtOnce = 4

func (s apiServer) ExamineAll(ctx context.Context, specs []workload.Spec, f func(workerapi.Examined) error) error {
	var trees []workload.Status
	d := s.doctor
	d.Workloads = func(ctx context.Context) ([]workload.Status, error) {
		here, err := s.services.Workloads(ctx)
		return slices.Concat(trees, here), err
	}
	var sending sync.Mutex
	send := func(name string, inv workerapi.Inventory, err error) error {
		out := workerapi.Examined{Name: name, Inventory: inv}
		if err != nil {
			out = workerapi.Examined{Name: name, Error: err.Error(), Next: errs.NextOf(err), Refused: errs.KindOf(err) == errs.Refused}
		}
		sending.Lock()
		defer sending.Unlock()
		return f(out)
	}
	for _, spec := range specs {
		st, err := s.services.Locate(ctx, spec)
		if err == nil || errors.Is(err, process.ErrSharedGroup) {
			trees = append(trees, st)
		} else if err := send(spec.Name, workerapi.Inventory{}, err); err != nil {
			return err
		}
	}
	var inspections errgroup.Group
	inspections.SetLimit(inspectionsAtOnce)
	for _, st := range trees {
		inspections.Go(func() error {
			inv, err := d.Inspect(ctx, st.Name)
			return send(st.Name, inv, err)
		})
	}
	return inspections.Wait()
}
