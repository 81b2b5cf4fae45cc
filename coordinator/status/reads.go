package status

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/transfer/link"
)

// Hosts returns all hosts, sorted by name.
func (v *Status) Hosts(context.Context) ([]api.Host, error) {
	all := v.node.Hosts()
	out, now := make([]api.Host, 0, len(all)), time.Now()
	for _, h := range all {
		out = append(out, v.HostShown(h, now))
	}
	return out, nil
}

// Host returns the named host, as decisions see it.
func (v *Status) Host(name string) (api.Host, error) {
	h, err := v.node.Host(name)
	if err != nil {
		return api.Host{}, err
	}
	return v.HostNow(h, time.Now()), nil
}

// Workloads returns all workloads, sorted by name.
func (v *Status) Workloads(ctx context.Context) ([]api.Workload, error) {
	var all []record.Workload
	v.node.Read(func(s *record.State) { all = node.Sorted(s.Workloads) })
	out, drills, now := make([]api.Workload, 0, len(all)), v.FailedDrills(), time.Now()
	for _, w := range all {
		out = append(out, Redacted(ctx, v.WorkloadShown(w, drills, now)))
	}
	return out, nil
}

// Redacted returns a workload as the caller may see it. Only users who may start workloads see its environment, which may
// hold secrets.
func Redacted(ctx context.Context, w api.Workload) api.Workload {
	if p, ok := link.PeerFrom(ctx); ok && !api.NeedOperator.Admits(p) {
		w.Spec.Env, w.Status.Spec.Env = nil, nil
	}
	return w
}

// Workload returns the named workload.
func (v *Status) Workload(ctx context.Context, name string) (api.Workload, error) {
	w, err := v.node.Workload(name)
	if err != nil {
		return api.Workload{}, err
	}
	return Redacted(ctx, v.WorkloadShown(w, v.FailedDrills(), time.Now())), nil
}

// Migrations returns the migrations of a workload, or all if it is "", newest first.
func (v *Status) Migrations(_ context.Context, workload string) ([]api.Migration, error) {
	out := []api.Migration{}
	var all []record.Migration
	v.node.Read(func(s *record.State) { all = node.Sorted(s.Migrations) })
	for _, m := range all {
		if workload == "" || m.Workload == workload {
			out = append(out, v.MigrationNow(m))
		}
	}
	slices.SortFunc(out, func(a, b api.Migration) int { return cmp.Compare(b.Transitions[0].Index, a.Transitions[0].Index) })
	return out, nil
}

// Migration returns one migration.
func (v *Status) Migration(_ context.Context, id migration.ID) (api.Migration, error) {
	m, err := v.node.Migration(id)
	if err != nil {
		return api.Migration{}, err
	}
	return v.MigrationNow(m), nil
}

// Watch calls f with the result of current: at once, and then whenever the result has changed after either signal. It
// returns when current reports the last result.
func Watch[T any](ctx context.Context, v *Status, signals func() (a, b <-chan struct{}), current func() (T, bool, error), f func(T) error) error {
	var before T
	for first := true; ; first = false {
		a, b := signals()
		now, last, err := current()
		if err != nil {
			return err
		}
		if last {
			v.Invalidate()
		}
		if first || !reflect.DeepEqual(before, now) {
			if err := f(now); err != nil {
				return err
			}
		}
		if last {
			return nil
		}
		before = now
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-v.fleet.Lead.Done():
			return v.node.NoLeader()
		case <-a:
		case <-b:
		}
	}
}

// Groups returns the groups by name.
func (v *Status) Groups(context.Context) (all []api.WorkloadGroup, err error) {
	v.node.Read(func(s *record.State) {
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
			all = append(all, reason.New(reason.GroupNotApart, "%s of group %s are on hosts without the label %s", node.Listed(names), g.Name, g.Apart).
				WithCommand("for each of those hosts: drover label host HOST %s=VALUE", g.Apart))
		default:
			all = append(all, reason.New(reason.GroupNotApart, "%s of group %s share %s %s", node.Listed(names), g.Name, g.Apart, place).
				WithCommand("%s", howToSpread(s, g, places, names)))
		}
	}
	return all
}

// howToSpread returns the advice for members of a group that share a failure domain. places has the members of each.
func howToSpread(s *record.State, g api.WorkloadGroup, places map[string][]string, names []string) string {
	remove := "drover group set " + g.Name + " --remove " + names[1]
	if first := s.Workloads[names[0]]; first.InSetWith(s.Workloads[names[1]]) {
		return "set " + first.SetName() + " moves as one, so keep only one of its members in the group: " + remove
	}
	for name, h := range s.Hosts {
		if place := g.Domain(name, h.Labels); place != "" && len(places[place])+1 < len(names) {
			return "drover migrate " + names[1] + " --to anywhere"
		}
	}
	return "no move would spread them further; add another " + g.Apart + ", or make the group smaller: " + remove
}
