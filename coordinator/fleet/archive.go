package fleet

import (
	"drover/coordinator/node"
	workerapi "drover/worker/api"
)

// OffsiteReports returns what the hosts have reported of a workload's copy at a target, by host.
func (p *presence) OffsiteReports(name, target string) map[string]workerapi.OffsiteStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := map[string]workerapi.OffsiteStatus{}
	for host, kept := range p.points[name] {
		if st := kept.Offsite; st.Target == target {
			st.Error, st.Next, st.Damage = node.Short(st.Error), node.Short(st.Next), node.Short(st.Damage)
			all[host] = st
		}
	}
	return all
}
