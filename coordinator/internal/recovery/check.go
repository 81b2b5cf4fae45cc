package recovery

import (
	"cmp"
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// CheckRecover runs Recover's checks for each workload, and checks that the hosts have enough memory for all of them
// together.
func (rc *Recovery) CheckRecover(ctx context.Context, req api.RecoverCheck) ([]api.RecoverForecast, error) {
	if err := rc.node.Fresh(ctx); err != nil {
		return nil, err
	}
	if len(req.Workloads) > api.MaxDrilled {
		return nil, errs.New(errs.Invalid, "%d services are too many to be looked at together: at most %d",
			len(req.Workloads), api.MaxDrilled)
	}
	var workloads []record.Workload
	for _, name := range req.Workloads {
		w, err := rc.node.Workload(name)
		if err != nil {
			return nil, err
		}
		workloads = append(workloads, w)
	}
	out := []api.RecoverForecast{}
	taken := map[string]int64{}  // by host: memory
	hosts := map[string]string{} // by set: where its first member would go
	for _, w := range workloads {
		o := api.RecoverOptions{Point: req.Point, To: req.To}
		if slices.Contains(req.Off, w.Owner) {
			o.Off = w.Owner
		}
		f := api.RecoverForecast{Workload: w.Name, From: w.Owner}
		if rc.recovered(w, o) {
			f.From, f.To, f.Point, f.Already = w.Recovery.From, w.Recovery.To, w.Recovery.Point, true
			out = append(out, f)
			continue
		}
		set := w.Labels[api.SetLabel]
		o.To = cmp.Or(o.To, hosts[set], rc.hostOfSet(w, o.Off))
		if err := rc.forecast(ctx, w, o, taken, &f); err != nil {
			f.Error, f.Next = err.Error(), errs.NextOf(err)
		} else if set != "" {
			hosts[set] = f.To
		}
		out = append(out, f)
	}
	return out, ctx.Err()
}

// forecast fills in from where and to where a workload would be recovered, and returns why that would fail. taken is
// the memory that earlier workloads use on each host.
func (rc *Recovery) forecast(
	ctx context.Context, w record.Workload, o api.RecoverOptions, taken map[string]int64, f *api.RecoverForecast,
) error {
	point, _, err := rc.mayRecover(ctx, w, o)
	f.To, f.Point, f.Earlier = cmp.Or(o.To, point.Host), point.Time, point.Earlier
	if err != nil {
		return err
	}
	free, err := rc.lifecycle.ClaimAddress(w.Spec)
	if err != nil {
		return err
	}
	free()
	host, err := rc.status.Host(f.To)
	if err != nil {
		return err
	}
	need := rc.PointNeed(w, point)
	asked := placement.Question{Workload: w.Name, Memory: need + taken[host.Name]}
	if not, ok := placement.Fit(host, asked); !ok {
		return errs.New(errs.Refused, "there is no room for it on %s", not).
			WithNext("free some memory there, or choose another host that keeps its points: drover list points %s", w.Name)
	}
	taken[host.Name] += need
	return nil
}

// PointNeed returns the bytes of memory needed to restore a workload from a point.
func (rc *Recovery) PointNeed(w record.Workload, p api.Point) int64 {
	st, _ := rc.fleet.Status(w.Owner, w.Name)
	memory := st.Memory()
	if memory == (workload.Memory{}) {
		memory.Distinct = p.Bytes
	}
	return workload.TreeNeed(memory)
}
