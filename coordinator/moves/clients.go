package moves

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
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
	all := s.withAddresses(m)
	for i, f := range all {
		switch {
		case !f.Strands:
		case m.Labels[api.LeaveClientsLabel] == "yes":
			all[i].Grade, all[i].Mend = "", ""
		case s.refusesToStrand(m, f):
			all[i].Verdict, all[i].Grade, all[i].Mend = workerapi.NoGo, "", cmp.Or(f.Mend, useOtherHosts)
			all[i].Mend += "; if they find it elsewhere, give the move --leave-clients, or run `drover label service " +
				strings.Join(s.stranding(), " ") + " " + api.LeaveClientsLabel + "=yes`"
		}
	}
	return all
}

// refusesToStrand reports whether a member's finding is about clients, and prevents the move.
func (s *set) refusesToStrand(m member, f workerapi.Finding) bool {
	return f.Strands && m.Labels[api.LeaveClientsLabel] != "yes" && s.keeps && (f.Grade == workerapi.Warning || s.drains)
}

// stranding names the members whose clients prevent the move.
func (s *set) stranding() (names []string) {
	for _, m := range s.members {
		if slices.ContainsFunc(s.withAddresses(m), func(f workerapi.Finding) bool { return s.refusesToStrand(m, f) }) {
			names = append(names, m.Name)
		}
	}
	return names
}

// withAddresses returns a member's findings, given that the addresses of a set serve all members in the host's network.
// The source does not know the set.
func (s *set) withAddresses(m member) []workerapi.Finding {
	all := slices.Clone(m.inv.Findings)
	if len(s.members) == 1 || !m.needsAddress() {
		return all
	}
	addr, served := s.addressFor(m)
	for i, f := range all {
		switch {
		case served && f.Code == errs.PortsStay:
			all[i] = workerapi.Finding{Check: f.Check, Host: f.Host, Verdict: workerapi.Go, Detail: "its clients reach it at " + addr.String() + ", the address of its set"}
		case !f.Strands:
		case served:
			all[i].Mend = "let them use " + addr.String() + ", the address of the set, and wait two minutes"
		case !s.hasAddressOnHost():
			first := s.members[slices.IndexFunc(s.members, member.needsAddress)]
			all[i].Mend = "for an address that serves the whole set, " + first.Spec.UpdateWith("--address ADDRESS/PREFIX") + ", and let its clients use that; with --spare, it can be the host's own"
		}
	}
	return all
}

// needsAddress reports whether the member is reached only at its host's addresses, and at those of its set.
func (m member) needsAddress() bool {
	return (!m.inv.OwnNetNS || m.Spec.IsContainer()) && m.Spec.Address == "" && m.Spec.Network == ""
}

func (s *set) hasAddressOnHost() bool {
	return slices.ContainsFunc(s.members, func(m member) bool {
		_, has := m.addressOnHost()
		return has
	})
}

// addressFor returns an address of the set at which clients reach all that m offers at its host's.
func (s *set) addressFor(m member) (addr netip.Addr, found bool) {
	listeners := m.inv.Listeners
	if m.inv.OwnNetNS && m.inv.Container != nil {
		listeners = m.inv.Container.Ports
	}
	for _, other := range s.members {
		addr, has := other.addressOnHost()
		if has && (addr.Is4() || !hasPortOnlyForIPv4(listeners)) {
			return addr, true
		}
	}
	return addr, false
}

// hasPortOnlyForIPv4 reports whether a TCP port is open at 0.0.0.0 and not at ::. The latter is assumed to take both versions.
func hasPortOnlyForIPv4(all []workerapi.Listener) bool {
	return slices.ContainsFunc(all, func(l workerapi.Listener) bool {
		return l.Proto == "tcp" && l.Address == "0.0.0.0" && !slices.Contains(all, workerapi.Listener{Proto: "tcp6", Address: "::", Port: l.Port})
	})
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
