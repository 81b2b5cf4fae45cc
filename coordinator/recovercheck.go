package coordinator

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/workload"
)

// CheckRecover runs Recover's checks for each workload, and checks that the hosts have enough memory for all of them
// together.
func (c *Coordinator) CheckRecover(ctx context.Context, req api.RecoverCheck) ([]api.RecoverForecast, error) {
	l, err := c.leading()
	if err != nil {
		return nil, err
	}
	if err := c.node.Fresh(ctx); err != nil {
		return nil, err
	}
	if len(req.Workloads) > api.MaxDrilled {
		return nil, errs.New(errs.Invalid, "%d workloads are too many to be looked at together: at most %d",
			len(req.Workloads), api.MaxDrilled)
	}
	var workloads []record.Workload
	for _, name := range req.Workloads {
		w, err := c.workloadRecord(name)
		if err != nil {
			return nil, err
		}
		workloads = append(workloads, w)
	}
	out := []api.RecoverForecast{}
	taken := map[string]int64{} // by host: memory
	for _, w := range workloads {
		o := api.RecoverOptions{Point: req.Point, To: req.To}
		if slices.Contains(req.Off, w.Owner) {
			o.Off = w.Owner
		}
		f := api.RecoverForecast{Workload: w.Name, From: w.Owner}
		if l.recovered(w, o) {
			f.From, f.To, f.Point, f.Already = w.Recovery.From, w.Recovery.To, w.Recovery.Point, true
		} else if err := c.forecast(ctx, l, w, o, taken, &f); err != nil {
			f.Error, f.Next = err.Error(), errs.NextOf(err)
		}
		out = append(out, f)
	}
	return out, ctx.Err()
}

// forecast fills in from where and to where a workload would be recovered, and returns why that would fail. taken is
// the memory that earlier workloads use on each host.
func (c *Coordinator) forecast(
	ctx context.Context, l *lead, w record.Workload, o api.RecoverOptions, taken map[string]int64, f *api.RecoverForecast,
) error {
	point, _, err := c.mayRecover(ctx, l, w, o)
	f.To, f.Point = point.Host, point.Time
	if err != nil {
		return err
	}
	free, err := c.claimAddress(l, w.Spec)
	if err != nil {
		return err
	}
	free()
	host, err := c.hostRecord(point.Host)
	if err != nil {
		return err
	}
	need := l.pointNeed(w, point)
	asked := placement.Question{Workload: w.Name, Memory: need + taken[host.Name]}
	if not, ok := placement.Fit(l.hostNow(host, time.Now()), asked); !ok {
		return errs.New(errs.Refused, "there is no room for it on %s", not).
			WithNext("free some memory there, or choose another host that keeps its points: drover points %s", w.Name)
	}
	taken[host.Name] += need
	return nil
}

// pointNeed returns how much memory a workload takes that is restored from a point.
func (l *lead) pointNeed(w record.Workload, p api.Point) int64 {
	st, _ := l.presence.status(w.Owner, w.Name)
	memory := st.Memory()
	if memory == (workload.Memory{}) {
		memory.Distinct = p.Bytes
	}
	return workload.TreeNeed(memory)
}
