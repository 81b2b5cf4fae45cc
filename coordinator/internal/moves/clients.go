package moves

import (
	"cmp"
	"slices"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// ClientsFormat is the first format whose record has workerapi.MoveOptions.Clients.
const ClientsFormat = 7

// useOtherHosts is the advice for clients that know a published port only on a host which is drained.
const useOtherHosts = "let them use another host too, by a load balancer or DNS"

// forClients returns a member's findings. If the move must keep its clients, a finding that clients would lose the
// workload becomes a NO-GO. If the workload's label allows that loss, it is only a note.
func (s *set) forClients(m member) []workerapi.Finding {
	all := slices.Clone(m.inv.Findings)
	for i, f := range all {
		switch {
		case !f.Strands:
		case m.Labels[api.LeaveClientsLabel] == "yes":
			all[i].Grade, all[i].Mend = "", ""
		case s.keeps:
			all[i].Verdict, all[i].Grade, all[i].Mend = workerapi.NoGo, "", cmp.Or(f.Mend, useOtherHosts)
			all[i].Mend += "; if they find it elsewhere, give --leave-clients, or run `drover label service " + m.Name + " " + api.LeaveClientsLabel + "=yes`"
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

// tooOldToPublish refuses a target of an earlier release for an adopted workload with published ports.
func tooOldToPublish(spec workload.Spec, target workerapi.HostFacts) []workerapi.Finding {
	if len(spec.Publish) == 0 || spec.Traits().Sandboxed || target.Format >= workload.AdoptedPortsFormat {
		return nil
	}
	return []workerapi.Finding{{
		Check: "ports", Host: target.Name, Verdict: workerapi.NoGo,
		Detail: "this host's older release cannot publish the ports of an adopted service", Mend: "upgrade it first",
	}}
}
