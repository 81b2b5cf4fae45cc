package coordinator

import (
	"context"
	"maps"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/reason"
)

// Groups returns the groups by name.
func (c *Coordinator) Groups(context.Context) (all []api.WorkloadGroup, err error) {
	if _, err := c.leading(); err != nil {
		return nil, err
	}
	c.node.Read(func(s *record.State) {
		members := map[string][]api.Grouped{}
		for name := range s.Groups {
			members[name] = []api.Grouped{}
		}
		for _, w := range s.Workloads {
			if w.Group != "" {
				members[w.Group] = append(members[w.Group], api.Grouped{Workload: w.Name, Host: w.Owner, Moves: w.Migration != ""})
			}
		}
		all = make([]api.WorkloadGroup, 0, len(members))
		for _, name := range slices.Sorted(maps.Keys(members)) {
			g := api.WorkloadGroup{Name: name, GroupRules: s.Groups[name], Members: members[name]}
			slices.SortFunc(g.Members, func(a, b api.Grouped) int { return strings.Compare(a.Workload, b.Workload) })
			g.Reasons = notApart(s, g)
			all = append(all, g)
		}
	})
	return all, nil
}

// notApart returns a reason for each failure domain that living members of a group share against its rule.
func notApart(s *record.State, g api.WorkloadGroup) (all []reason.Reason) {
	places := map[string][]string{}
	for _, m := range g.Members {
		if g.Apart != "" && !s.Workloads[m.Workload].Ended() {
			place := g.Domain(m.Host, s.Hosts[m.Host].Labels)
			places[place] = append(places[place], m.Workload)
		}
	}
	for _, place := range slices.Sorted(maps.Keys(places)) {
		switch names := places[place]; {
		case len(names) < 2:
		case place == "":
			all = append(all, reason.New(reason.GroupNotApart, "%s of group %s are on hosts without the label %s", listed(names), g.Name, g.Apart).
				WithCommand("for each of those hosts: drover label host HOST %s=VALUE", g.Apart))
		default:
			all = append(all, reason.New(reason.GroupNotApart, "%s of group %s share %s %s", listed(names), g.Name, g.Apart, place).
				WithCommand("drover migrate %s --to anywhere", names[1]))
		}
	}
	return all
}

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
		known = "they have " + listed(slices.Sorted(maps.Keys(keys)))
	}
	return []reason.Reason{
		reason.New(reason.GroupNotApart, "no host has the label %s (%s), so group %s is only kept on different hosts", g.Apart, known, g.Name).
			WithCommand("drover label host HOST %s=VALUE, or drover group set %s --apart host", g.Apart, g.Name),
	}
}

// SetGroup changes a group. It moves nothing.
func (c *Coordinator) SetGroup(ctx context.Context, change api.GroupChange) (api.WorkloadGroup, error) {
	if _, err := c.leading(); err != nil {
		return api.WorkloadGroup{}, err
	}
	if _, err := c.node.Propose(ctx, by(ctx), record.GroupSet{GroupChange: change}); err != nil {
		return api.WorkloadGroup{}, err
	}
	all, err := c.Groups(ctx)
	if i := slices.IndexFunc(all, func(g api.WorkloadGroup) bool { return g.Name == change.Name }); i >= 0 {
		c.node.Read(func(s *record.State) { all[i].Reasons = append(unknownLabel(s, all[i]), all[i].Reasons...) })
		return all[i], nil
	}
	return api.WorkloadGroup{Name: change.Name, Members: []api.Grouped{}}, err
}

// LimitPlans sets the fleet's limit.
func (c *Coordinator) LimitPlans(ctx context.Context, limit api.PlanLimit) (api.PlanLimit, error) {
	if _, err := c.leading(); err != nil {
		return limit, err
	}
	_, err := c.node.Propose(ctx, by(ctx), record.PlanLimit{PlanLimit: limit})
	return limit, err
}
