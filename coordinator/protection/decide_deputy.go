package protection

import (
	"maps"
	"slices"
)

// Deputy returns the host that needs a copy of a workload's newest point before the workload moves to target. If target
// alone has its points, the loss of that one machine would take the workload and its points, until the first point after
// the move is stored. The deputy is a host that will get that point. It is "" if none is needed, or none is fit.
func (v View) Deputy(name, target string) string {
	w := v.Workloads[name]
	if w.Protection == nil || newest(v.Hosts[target], w).Workload == "" {
		return ""
	}
	hasPoint := func(h Host) bool { return h.Name != target && h.answers() && newest(h, w).Workload != "" }
	if slices.ContainsFunc(v.keepers(w), hasPoint) {
		return ""
	}
	members := v.set(w) // they get the same deputy
	v.Workloads = maps.Clone(v.Workloads)
	for _, member := range members {
		moved := v.Workloads[member.Name]
		moved.Owner = target
		v.Workloads[member.Name] = moved
	}
	hosts, _ := v.PointHosts(v.Workloads[name])
	if i := slices.IndexFunc(hosts, func(h Host) bool { return unfit(h) == "" }); i >= 0 {
		return hosts[i].Name
	}
	return ""
}
