package plans

import (
	"context"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// unknownLabel returns a reason if no host has the label that is to keep a group apart. That is no error, because the
// hosts may get it later.
func unknownLabel(s *record.State, g api.WorkloadGroup) []reason.Reason {
	keys := map[string]bool{}
	for _, h := range s.Hosts {
		for key := range h.Labels {
			keys[key] = true
		}
	}
	if g.Apart == "" || g.Apart == api.ApartByHost || keys[g.Apart] {
		return nil
	}
	known := "they have none"
	if len(keys) > 0 {
		known = "they have " + node.Listed(slices.Sorted(maps.Keys(keys)))
	}
	return []reason.Reason{
		reason.New(reason.GroupNotApart, "no host has the label %s (%s), so group %s is only kept on different hosts", g.Apart, known, g.Name).
			WithCommand("drover label host HOST %s=VALUE, or drover group set %s --apart host", g.Apart, g.Name),
	}
}

// SetGroup changes a group. It moves nothing.
func (ps *Plans) SetGroup(ctx context.Context, change api.GroupChange) (api.WorkloadGroup, error) {
	if err := ps.node.Record(ctx, record.GroupSet{GroupChange: change}); err != nil {
		return api.WorkloadGroup{}, err
	}
	all, err := ps.status.Groups(ctx)
	if i := slices.IndexFunc(all, func(g api.WorkloadGroup) bool { return g.Name == change.Name }); i >= 0 {
		ps.node.Read(func(s *record.State) { all[i].Reasons = append(unknownLabel(s, all[i]), all[i].Reasons...) })
		return all[i], nil
	}
	return api.WorkloadGroup{Name: change.Name, Members: []api.Grouped{}}, err
}

// LimitPlans sets the fleet's limit.
func (ps *Plans) LimitPlans(ctx context.Context, limit api.PlanLimit) (api.PlanLimit, error) {
	return limit, ps.node.Record(ctx, record.PlanLimit{PlanLimit: limit})
}

// Label changes labels of hosts and workloads in one entry of the record.
func (ps *Plans) Label(ctx context.Context, req api.LabelRequest) error {
	if err := req.Check(); err != nil {
		return err
	}
	return ps.node.Record(ctx, record.Label{LabelRequest: req})
}

// Cordon closes a host to new workloads and moves, or reopens it.
func (ps *Plans) Cordon(ctx context.Context, host string, on bool) (api.Host, error) {
	if err := ps.node.Record(ctx, record.HostCordon{Name: host, On: on}); err != nil {
		return api.Host{}, err
	}
	return ps.status.Host(host)
}
