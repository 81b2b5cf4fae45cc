package maintenances

import (
	"context"
	"net"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/internal/members"
	"drover/coordinator/maintain"
	"drover/coordinator/record"
)

// quorum queries the voting coordinators, and finds the hosts that run on the same machine as each. It matches them by
// the kernel's boot id, or by address, which covers a coordinator that reports no boot id.
func (ms *Maintenances) quorum(ctx context.Context) (q maintain.Quorum) {
	for _, server := range ms.node.Servers() {
		if !server.Voter {
			continue
		}
		v, said := maintain.Voter{Name: server.Name, Up: true}, []api.CoordinatorState{ms.members.Self()}
		if server.Name != ms.node.Name {
			applied := ms.node.Applied()
			st, err := ms.members.AskPeer(ctx, server.Peer)
			v.Up, said = err == nil && st.Leader != "" && st.Index+members.MaxBehind >= applied, st.Coordinators
		}
		if len(said) == 1 && said[0].Boot != "" {
			ms.voterBoots.Store(server.Name, said[0].Boot)
		}
		boot, _ := ms.voterBoots.Load(server.Name)
		ms.node.Read(func(s *record.State) {
			out := s.HostsOut()
			for name, h := range s.Hosts {
				kernel, _, _ := strings.Cut(ms.fleet.Report(name).Facts.Boot, "+") // the rest counts soft reboots
				if boot == kernel || machineOf(h.Address) == machineOf(server.Address) {
					v.Hosts, v.Up = append(v.Hosts, name), v.Up && out[name] == ""
				}
			}
		})
		for name := range ms.node.HostsOut() { // a host that has not reported to this leader may be on any machine
			v.Up = v.Up && !ms.fleet.Report(name).At.IsZero()
		}
		q = append(q, v)
	}
	return q
}

func machineOf(address string) string {
	machine, _, _ := net.SplitHostPort(address)
	return machine
}
