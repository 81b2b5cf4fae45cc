package moves

import (
	"cmp"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	workerapi "drover/worker/api"
)

// useOtherHosts is the advice for clients that know a published port only on a host which is drained.
const useOtherHosts = "let them use another host too, by a load balancer or DNS"

// keepsClients reports whether a move is refused if it would leave the workload's clients behind.
func (mv *Moves) keepsClients(o workerapi.MoveOptions) (keeps bool) {
	if o.Clients != "" {
		return o.Clients == workerapi.KeepClients
	}
	mv.node.Read(func(s *record.State) { keeps = s.Unmanaged.Refuse })
	return keeps
}

// isDrain reports whether a request is from a drain. A plan that is not recorded, as in a dry run, is assumed to be one.
func (mv *Moves) isDrain(req api.MigrateRequest) (is bool) {
	mv.node.Read(func(s *record.State) {
		p, recorded := s.Plans[req.Plan]
		is = req.Plan != "" && (!recorded || p.Spec.Drain != "")
	})
	return is
}

// forClients returns a member's findings. If the move must keep its clients, a finding that clients would lose the
// workload becomes a NO-GO. If the workload's label allows that loss, it is only a note.
func (s *set) forClients(m member) []workerapi.Finding {
	all := slices.Clone(m.inv.Findings)
	for i, f := range all {
		switch {
		case !f.Strands:
		case m.Labels[api.LeaveClientsLabel] == "yes":
			all[i].Grade, all[i].Mend = "", ""
		case s.keeps && (f.Grade == workerapi.Warning || s.drains):
			all[i].Verdict, all[i].Grade, all[i].Mend = workerapi.NoGo, "", cmp.Or(f.Mend, useOtherHosts)
			all[i].Mend += "; if they find it elsewhere, give the move --leave-clients, or run `drover label service " + m.Name + " " + api.LeaveClientsLabel + "=yes`"
		}
	}
	return all
}

// fromCordoned returns the findings of a cordoned source. It forwards no published port, so notes on clients that rely on
// that become warnings.
func fromCordoned(findings []workerapi.Finding) []workerapi.Finding {
	all := slices.Clone(findings)
	for i, f := range all {
		if f.Strands && f.Grade == "" {
			all[i].Grade, all[i].Mend = workerapi.Warning, useOtherHosts
		}
	}
	return all
}
