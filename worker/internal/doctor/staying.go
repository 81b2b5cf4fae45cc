package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/external"
)

// listedConnections is how many connections a finding lists.
const listedConnections = 20

// usesService notes that the tree is tied to a service of this host.
func (l *inspection) usesService(s external.Service) {
	l.inv.CutsServices = true
	if !slices.Contains(l.inv.HostServices, s.Name) && provides(s) {
		l.inv.HostServices = append(l.inv.HostServices, s.Name)
	}
}

// provides reports whether a service listens on this host.
func provides(s external.Service) bool {
	if s.Port != 0 {
		at := workerapi.Listener{Proto: "tcp", Address: "127.0.0.1", Port: int(s.Port)}
		return slices.ContainsFunc(listeningPorts("/proc/thread-self/net"), func(have workerapi.Listener) bool { return clash(at, have) })
	}
	all, _ := socktab.ListUnix() // without a list, nothing is known to listen
	for _, socket := range all {
		if slices.Contains(s.Sockets, socket.Name) && socket.Peer == 0 {
			return true
		}
	}
	return false
}

// isHostCache reports whether a file that the tree only reads is the cache of a service, which the target need not have.
func (l *inspection) isHostCache(path string, st unix.Stat_t, how opening) bool {
	s, is := external.OfCache(l.spec, path)
	if is = is && !how.writes && st.Mode&unix.S_IFMT == unix.S_IFREG; is {
		l.usesService(s)
	}
	return is
}

// isToService reports whether a unix socket of the tree with that peer outside it will be connected anew.
func (l *inspection) isToService(peer socktab.Unix) bool {
	service, is := external.AtPath(peer.Name)
	if is {
		l.usesService(service)
	}
	return is
}

// dropServicePorts takes the TCP connections with the host's services from those that the tree needs.
func (l *inspection) dropServicePorts() {
	if l.inv.OwnNetNS {
		return
	}
	accepted := map[netip.AddrPort]bool{} // the clients of a service that is part of the tree
	for _, c := range l.seen.connections {
		if _, is := external.AtPort(c.local); is {
			accepted[c.remote] = true
		}
	}
	l.seen.connections = slices.DeleteFunc(l.seen.connections, func(c connection) bool {
		s, is := external.AtPort(c.remote)
		if is = is && !accepted[c.local]; is {
			l.usesService(s)
		}
		return is
	})
}

// judgeHostServices says on the target whether the tree will find the services that it uses.
func judgeHostServices(f *findings, inv workerapi.Inventory, here func(external.Service) bool) {
	for _, name := range inv.HostServices {
		switch s, known := external.Named(name); {
		case !known:
			f.no("host services", "upgrade drover here", "the tree uses its host's %s, which this release does not know", name)
		case here(s):
			f.ok("host services", "the tree connects anew to this host's %s", name)
		case s.Optional:
			f.warn("host services", "start it here: systemctl start "+s.Unit, "the tree uses its host's %s, and will do without it here", name)
		default:
			f.no("host services", "start it here: systemctl start "+s.Unit, "the tree uses its host's %s, which does not run here", name)
		}
	}
}

// judgeStaying refuses connections that cannot move, and lists them. otherwise is the advice for a program that does not
// connect again.
func judgeStaying(f *findings, inv workerapi.Inventory, check string, all []owner, otherwise string) {
	if len(all) == 0 {
		return
	}
	var list []string
	for _, o := range all[:min(len(all), listedConnections)] {
		list = append(list, fmt.Sprintf("process %s %s", o, o.what))
	}
	if more := len(all) - len(list); more > 0 {
		list = append(list, fmt.Sprintf("and %d more", more))
	}
	count := fmt.Sprintf("%d connections end", len(all))
	if len(all) == 1 {
		count = "1 connection ends"
	}
	f.resettable(check, inv, otherwise, "%s when it leaves this host: %s", count, strings.Join(list, "; "))
}

// resettable adds a NO-GO that a user can overrule with --reset-connections.
func (f *findings) resettable(check string, inv workerapi.Inventory, otherwise, format string, args ...any) {
	spec := inv.Spec
	spec.Name = inv.Workload
	fix := fmt.Sprintf("if the programs connect again by themselves, %s, or give that flag to one move; otherwise %s", spec.UpdateWith("--reset-connections"), otherwise)
	f.no(check, fix, format, args...)
	f.list[len(f.list)-1].Resettable = true
}
