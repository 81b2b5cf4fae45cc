package agent

import (
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor"
	"drover/worker/internal/driver/process"
)

var _ workerapi.Discoverer = services{}

// looksAtOnce is how many trees ExamineAll looks at together. A look mostly waits.
const looksAtOnce = 4

func (s services) ExamineAll(ctx context.Context, specs []workload.Spec, f func(workerapi.Examined) error) error {
	d, own := s.a.doctorCalls.(doctor.Doctor)
	if !own {
		return errs.New(errs.Unavailable, "this worker's doctor looks only at workloads")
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
	var trees []workload.Status
	for _, spec := range specs {
		st, err := s.Locate(ctx, spec)
		if err == nil || errors.Is(err, process.ErrSharedGroup) {
			trees = append(trees, st)
		} else if err := send(spec.Name, workerapi.Inventory{}, err); err != nil {
			return err
		}
	}
	d.Workloads = func(ctx context.Context) ([]workload.Status, error) {
		here, err := s.Workloads(ctx)
		return slices.Concat(trees, here), err
	}
	var looks errgroup.Group
	looks.SetLimit(looksAtOnce)
	for _, st := range trees {
		looks.Go(func() error {
			inv, err := d.Inspect(ctx, st.Name)
			return send(st.Name, inv, err)
		})
	}
	return looks.Wait()
}
