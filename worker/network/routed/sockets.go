package routed

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	"drover/internal/linux/conntrack"
	"drover/internal/linux/socktab"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// Sockets finds the TCP connections of a workload that runs on this host.
type Sockets struct {
	workload string
	addr     netip.Addr
	netns    string // "" for the host's
}

// SocketsOf returns the Sockets of one of a router's workloads.
func SocketsOf(r *Router, workload string) Sockets {
	r.mu.Lock()
	w := Sockets{workload, r.view.Routes[workload].Address, r.cfg.NetNS(workload)}
	r.mu.Unlock()
	_ = withHandle(func(h *netlink.Handle) error { w.netns = r.netNSOf(r.placeOf(h, w.addr), workload); return nil })
	return w
}

// Connected reports whether the workload has a socket with the peer of one of the connections. One that
// this host translates further, as for a container, counts while it is tracked, because its socket is elsewhere.
func (w Sockets) Connected(connections []routes.Connection) (has bool, err error) {
	peers := map[netip.AddrPort]bool{}
	for _, c := range connections {
		peers[c.Peer] = true
	}
	err = conntrack.DeleteFunc(w.addr, func(f conntrack.Flow) bool {
		has = has || peers[f.Client] && f.Inner.Addr() != w.addr || peers[f.Public] && f.Client.Addr() != w.addr
		return false
	})
	if has || err != nil {
		return has, errs.Wrap(err, "list the tracked connections")
	}
	err = network.Within(w.netns, func() error {
		all, err := socktab.ListTCP(socktab.Connected)
		has = slices.ContainsFunc(all, func(s socktab.TCP) bool { return peers[s.Remote] })
		return err
	})
	return has, errs.Wrap(err, "list the connections of service %s", w.workload)
}

// Reset resets connections of the workload. Its program gets an error, and the peer a reset.
func (w Sockets) Reset(connections []routes.Connection) error {
	named := map[routes.Connection]bool{}
	for _, c := range connections {
		named[c] = w.netns != "" || c.Local.Addr() == w.addr // the host's other connections are not the workload's
	}
	err := network.Within(w.netns, func() error {
		all, err := socktab.ListTCP(socktab.Connected)
		if err != nil {
			return err
		}
		return socktab.DestroyTCP(slices.DeleteFunc(all, func(s socktab.TCP) bool { return !named[routes.Connection{Local: s.Local, Peer: s.Remote}] }))
	})
	if errs.KindOf(err) == errs.NotFound { // its connections have ended with it
		return nil
	}
	return errs.WrapAs(errs.Failed, err, "reset connections of service %s", w.workload)
}
