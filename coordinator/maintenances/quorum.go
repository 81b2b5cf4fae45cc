package maintenances

import (
	"context"

	"drover/coordinator/members"
	"drover/coordinator/record"
)

// quorum queries the voting coordinators, and finds the hosts that run on the same machine as each.
func (ms *Maintenances) quorum(ctx context.Context) (q Quorum) {
	for _, server := range ms.node.Servers() {
		if !server.Voter {
			continue
		}
		v := Voter{Name: server.Name, Up: true}
		if server.Name != ms.node.Name {
			applied := ms.node.Applied()
			st, err := ms.members.AskPeer(ctx, server.Peer)
			v.Up = err == nil && st.Leader != "" && st.Index+members.MaxBehind >= applied
		}
		ms.node.Read(func(s *record.State) {
			out := s.HostsOut()
			for name, h := range s.Hosts {
				if ms.fleet.SharesMachine(h, server) {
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
