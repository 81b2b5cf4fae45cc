package recovery

import (
	"cmp"
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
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
	taken := rc.room.clone()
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
		set := w.SetName()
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

// forecast fills in from where and to where a workload would be recovered, and returns why that would fail. taken has
// the memory that earlier workloads use.
func (rc *Recovery) forecast(
	ctx context.Context, w record.Workload, o api.RecoverOptions, taken *room, f *api.RecoverForecast,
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
	point, _, err = rc.place(ctx, taken, arrival{
		all: []record.Workload{w}, point: point, to: o.To,
		rank: func(host string) int64 { return rc.preference(taken, w, host) },
	})
	f.To = cmp.Or(o.To, point.Host, f.To)
	return err
}
