package doctor

import (
	"encoding/json"
	"net/netip"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/network/netstate"
	"drover/worker/internal/network/sockets"
)

const checkNetwork = "network"

// mostOutline bounds what a target is given to try, in bytes. Beyond it, only the source tries.
const mostOutline = 1 << 20

// network looks at what the tree has set in its network namespace, and at its multicast groups.
func (l *inspection) network(w workload.Status) error {
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	defer func() { l.inv.Findings = f.list }()
	pids := l.pids()
	multicast, err := sockets.ReadMulticast(pids)
	if len(multicast) > 0 {
		l.inv.NetworkSettings = append(l.inv.NetworkSettings, "multicast groups and options")
	}
	if len(l.seen.tuns) > 0 && !l.inv.OwnNetNS {
		f.no(checkNetwork, "start it with `drover run NAME --address ADDRESS -- COMMAND`, which gives it a network of its own",
			"a tun device in the host's network cannot move: %s", who(l.seen.tuns))
	}
	if t := l.spec.Traits(); err != nil || !l.inv.OwnNetNS || t.GivenNetwork || !t.Sandboxed && l.container == nil { // CRIU dumps any other namespace
		return err
	}
	var own netip.Addr
	if address, ok := prefixOf(l.spec); ok && l.container == nil {
		own = address.Addr()
	}
	ns := proc.Path(w.Pid, "ns/net")
	s, err := netstate.Read(ns, own, pids)
	if err != nil {
		return err
	}
	if has, err := netstate.HasIPsec(ns); err != nil {
		return err
	} else if has {
		s.Stuck = append(s.Stuck, "IPsec policies")
	}
	if len(s.Stuck) > 0 {
		f.no(checkNetwork, netstate.Unstick, "its network has what cannot be carried: %s", some(s.Stuck))
		return nil
	}
	return l.carriedNetwork(f, s, own)
}

// carriedNetwork tries whether a namespace that the workload has changed can be made again, and asks the same of the target.
func (l *inspection) carriedNetwork(f *findings, s *netstate.State, own netip.Addr) error {
	tuned, err := s.Tuned()
	if len(tuned) > 0 && l.container == nil { // its manager sets some on every host
		l.inv.NetworkSettings = append(l.inv.NetworkSettings, "sysctls")
	}
	added := s.Added(own)
	if err != nil || len(added) == 0 {
		return err
	}
	if _, err := s.Try(); err != nil {
		f.no(checkNetwork, netstate.Unstick, "its network cannot be made again: %v", err)
		return nil
	}
	f.ok(checkNetwork, "its own %s come along", strings.Join(added, ", "))
	if l.inv.Network, err = json.Marshal(s.Outline()); len(l.inv.Network) > mostOutline {
		l.inv.Network = []byte("{}")
	}
	return err
}

// judgeOwnNetwork tries whether this host's kernel takes what the tree has set in its network namespace.
func judgeOwnNetwork(inv workerapi.Inventory, host string) []workerapi.Finding {
	if len(inv.Network) == 0 {
		return nil
	}
	f := &findings{host: host}
	var s netstate.State
	err := json.Unmarshal(inv.Network, &s)
	if err == nil {
		_, err = s.Try()
	}
	if err != nil {
		f.no(checkNetwork, "load the kernel module that it needs, or choose a target with the kernel of "+inv.Host, "%v", err)
	} else {
		f.ok(checkNetwork, "this kernel takes what the tree has set in its network")
	}
	return f.list
}
