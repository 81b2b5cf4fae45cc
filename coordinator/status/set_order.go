package status

import (
	"maps"
	"slices"

	workerapi "drover/worker/api"
)

// needs lists for each member the workloads that have to run before it.
type needs map[string][]string

// all returns a member, and the members that it needs directly or through others.
func (n needs) all(name string) []string {
	found := []string{name}
	for i := 0; i < len(found); i++ {
		for _, other := range n[found[i]] {
			if _, member := n[other]; member && !slices.Contains(found, other) {
				found = append(found, other)
			}
		}
	}
	return found
}

// SetRanks returns the workerapi.MoveOptions.Rank of each member, given their inventories. What units declare counts before
// what connections suggest. Members that need each other get the same rank.
func SetRanks(members map[string]workerapi.Inventory) map[string]int {
	declared := needs{}
	for name, inv := range members {
		declared[name] = append(declared[name], inv.After...)
		for _, f := range inv.ColdFindings {
			if _, member := members[f.With]; member { // systemd would stop it with this one
				declared[f.With] = append(declared[f.With], name)
			}
		}
	}
	both := maps.Clone(declared)
	for name, inv := range members {
		for _, server := range inv.Uses {
			if !slices.Contains(declared.all(server), name) {
				both[name] = append(slices.Clip(both[name]), server)
			}
		}
	}
	ranks := map[string]int{}
	for name := range members {
		ranks[name] = len(both.all(name))
	}
	return ranks
}
