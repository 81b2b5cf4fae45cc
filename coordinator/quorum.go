package coordinator

import (
	"context"
	"net"
	"os"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/maintain"
	"drover/coordinator/record"
)

// quorum asks the coordinators that have a vote how they are, and finds the hosts that share their machines: by the
// kernel's boot id, and by the address for one that does not tell it.
func (c *Coordinator) quorum(ctx context.Context, l *lead) (q maintain.Quorum) {
	for _, server := range c.node.Servers() {
		if !server.Voter {
			continue
		}
		v, said := maintain.Voter{Name: server.Name, Up: true}, []api.CoordinatorState{c.self()}
		if server.Name != c.cfg.Name {
			applied := c.node.Applied()
			st, err := c.askPeer(ctx, server.Peer)
			v.Up, said = err == nil && st.Leader != "" && st.Index+maxBehind >= applied, st.Coordinators
		}
		if len(said) == 1 && said[0].Boot != "" {
			l.voterBoots.Store(server.Name, said[0].Boot)
		}
		boot, _ := l.voterBoots.Load(server.Name)
		c.node.Read(func(s *record.State) {
			out := s.HostsOut()
			for name, h := range s.Hosts {
				sameKernel := boot == l.presence.of(name).Facts.Boot
				if sameKernel || machineOf(h.Address) == machineOf(server.Address) {
					v.Hosts, v.Up = append(v.Hosts, name), v.Up && out[name] == ""
				}
			}
		})
		for name := range c.hostsOut() { // one that this leader has not heard of may be on any machine
			v.Up = v.Up && !l.presence.of(name).At.IsZero()
		}
		q = append(q, v)
	}
	return q
}

func (c *Coordinator) hostsOut() (out map[string]string) {
	c.node.Read(func(s *record.State) { out = s.HostsOut() })
	return out
}

func machineOf(address string) string {
	machine, _, _ := net.SplitHostPort(address)
	return machine
}

// bootID returns the kernel's boot id, "" if it does not tell.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}
