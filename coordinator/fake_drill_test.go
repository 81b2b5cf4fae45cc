package coordinator

import (
	"context"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// fakeDrills are the drills that a fake worker does. Each takes a second; a probe of port 1 fails.
type fakeDrills struct {
	now, most int // side by side
	asked     []workerapi.DrillRequest
	ended     int // by their context
}

func (h *fakeWorker) Drill(
	ctx context.Context, name string, req workerapi.DrillRequest,
) (workerapi.DrillReport, error) {
	began := time.Now().UTC()
	report, err := call(h, "Drill", func() (r workerapi.DrillReport, err error) {
		r = workerapi.DrillReport{Workload: name, Host: h.name, Began: began}
		for _, p := range h.points.kept[name] {
			if p.Dir == req.Dir {
				r.Point, r.Age = p.Time, began.Sub(p.Time)
			}
		}
		if h.drills.asked = append(h.drills.asked, req); r.Point.IsZero() {
			return r, errs.New(errs.Conflict, "the restore point in %s is just being replaced by a newer one", req.Dir)
		}
		if err := h.points.opens(req.Dir, req.Key); err != nil {
			return r, err
		}
		h.drills.now++
		h.drills.most = max(h.drills.most, h.drills.now)
		return r, nil
	})
	if err != nil {
		return report, err
	}
	defer func() { h.world.mu.Lock(); defer h.world.mu.Unlock(); h.drills.now-- }()
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		h.world.mu.Lock()
		defer h.world.mu.Unlock()
		h.drills.ended++
		return report, ctx.Err()
	}
	report.Restored = time.Since(began)
	for _, p := range req.Probes {
		passed := p.TCP != "1"
		report.Probes = append(report.Probes, workerapi.ProbeResult{Probe: p, Passed: passed, After: time.Since(began)})
		if !passed {
			err := errs.New(errs.Failed, "%s has not passed", p).WithNext("give it more time")
			report.Error, report.Next = err.Error(), errs.NextOf(err)
			return report, nil
		}
	}
	report.Answered = time.Since(began)
	return report, nil
}

// Probe passes every probe but one of port 1, at once.
func (h *fakeWorker) Probe(
	_ context.Context, name string, req workerapi.ProbeRequest,
) (workerapi.ProbeReport, error) {
	return call(h, "Probe", func() (r workerapi.ProbeReport, err error) {
		if _, err := h.tree(name); err != nil {
			return r, err
		}
		for _, p := range req.Probes {
			passed := p.TCP != "1"
			r.Probes = append(r.Probes, workerapi.ProbeResult{Probe: p, Passed: passed})
			if !passed {
				r.Error = p.String() + " has not passed"
			}
		}
		return r, nil
	})
}

// Rehearse finds that every unit starts.
func (h *fakeWorker) Rehearse(_ context.Context, req workerapi.RehearsalRequest) ([]workerapi.Rehearsal, error) {
	return call(h, "Rehearse", func() (all []workerapi.Rehearsal, _ error) {
		for _, m := range req.Members {
			all = append(all, workerapi.Rehearsal{Unit: m.Name + ".service"})
		}
		return all, nil
	})
}
