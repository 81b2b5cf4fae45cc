package health

import (
	"cmp"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// setsApart returns a problem for each set whose living members are on several hosts, and none of which is moving. Its
// advice moves a part to the host that has the most of them, unless that is cordoned.
func setsApart(s *record.State) (all []api.Problem) {
	sets, moving := map[string]map[string][]string{}, map[string]bool{} // the members, by set and host
	for _, w := range s.Workloads {
		if set := w.Labels[api.SetLabel]; set != "" && !w.Ended() {
			if sets[set] == nil {
				sets[set] = map[string][]string{}
			}
			sets[set][w.Owner] = append(sets[set][w.Owner], w.Name)
			moving[set] = moving[set] || w.Migration != ""
		}
	}
	for set, members := range sets {
		if len(members) < 2 || moving[set] {
			continue
		}
		hosts := slices.Sorted(maps.Keys(members))
		slices.SortStableFunc(hosts, func(a, b string) int {
			return cmp.Or(trueFirst(!s.Hosts[a].Cordoned, !s.Hosts[b].Cordoned), len(members[b])-len(members[a]))
		})
		home, away := hosts[0], hosts[len(hosts)-1]
		name := slices.Min(members[away])
		all = append(all, api.Problem{
			Subject: api.Subject{Kind: api.KindWorkload, Name: name}, Severity: api.HealthWarning,
			Reason: reason.New(reason.SetApart, "%s is on %s, and %s of its set %s on %s", name, away, slices.Min(members[home]), set, home).
				WithCommand("drover migrate %s --to %s; if it needs none of them: drover label service %[1]s %[3]s-", name, home, api.SetLabel),
		})
	}
	return all
}

// addressesDown returns a problem for each workload that has a host's address and is down, while other members of its set
// depend on that address. Nothing puts it back after a stop by drover, a boot or a recovery.
func addressesDown(s *record.State) (all []api.Problem) {
	for _, w := range s.Workloads {
		if !w.HasHostAddress() || w.Active() || w.Migration != "" {
			continue
		}
		var served []string
		for _, other := range s.Workloads {
			if w.InSetWith(other) && !other.Ended() && other.Spec.Address == "" {
				served = append(served, other.Name)
			}
		}
		if len(served) > 0 {
			all = append(all, api.Problem{
				Subject: api.Subject{Kind: api.KindWorkload, Name: w.Name}, Severity: api.HealthWarning,
				Reason: reason.New(reason.AddressDown, "%s is down, so the clients of %s have lost %s, or will at the next boot", w.Name, slices.Min(served), w.Spec.Address).
					WithCommand("drover start %s; or, to leave the address to %s for good: drover rm %[1]s", w.Name, w.Owner),
			})
		}
	}
	return all
}
