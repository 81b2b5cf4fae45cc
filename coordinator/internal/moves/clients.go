package moves

import (
	"slices"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// ClientsFormat is the first format whose record has workerapi.MoveOptions.Clients.
const ClientsFormat = 7

// forClients returns a member's findings. If the move must keep its clients, a finding that clients would lose the
// workload becomes a NO-GO, unless the workload's label allows that.
func (s *set) forClients(m member) []workerapi.Finding {
	all := slices.Clone(m.inv.Findings)
	for i, f := range all {
		if f.Strands && s.keeps && m.Labels[api.LeaveClientsLabel] != "yes" {
			all[i].Verdict, all[i].Grade = workerapi.NoGo, ""
			all[i].Mend += "; if they find it elsewhere, give --leave-clients, or run `drover label workload " + m.Name + " " + api.LeaveClientsLabel + "=yes`"
		}
	}
	return all
}
