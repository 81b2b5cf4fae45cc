package routed

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/routes"
)

// Priorities of the routes to an address in the main table, and of the rules. The lowest wins.
const (
	hereMetric, recordMetric, rangeMetric = 10, 20, 30
	rulePriority                          = 90
)

// syncLocked makes the kernel agree with the whole view, from any state.
func (r *Router) syncLocked() error {
	number := r.view.Members[r.cfg.Host].Number
	switch {
	case len(r.view.Networks) == 0:
		return r.removeAllLocked()
	case number == 0 || !r.end.at.IsValid(): // the record gives it a number when it has heard its address
		return nil
	}
	return withHandle(func(h *netlink.Handle) error {
		t, err := r.makeTunnelLocked(h, number)
		if err != nil {
			r.tunnel = tunnel{}
			return err
		}
		r.tunnel = t
		if err = r.loadRulesLocked(h); err != nil {
			err = errs.New(errs.Failed, "load the rules of table %s: %w", tableName, err).WithNext("the kernel needs nftables with nat, masq, fib, socket and dup")
		} else {
			err = r.startTunnelLocked(h) // only now is its port closed to machines outside the cluster
		}
		if err != nil {
			r.tunnel = tunnel{}
			return err
		}
		r.passDockerLocked()
		return errors.Join(r.syncPeersLocked(h), r.policy.sync(h, r.view.Networks), r.syncRoutesLocked(h), r.syncPortsLocked(), r.writeNamesLocked())
	})
}

// changeLocked applies an update that has changed the routes in was, other hosts' ends of the tunnel, or which
// ports are published.
func (r *Router) changeLocked(was map[string]routes.Route, peers, ports bool) error {
	return withHandle(func(h *netlink.Handle) error {
		var all []error
		if peers {
			all = append(all, r.readmitLocked(), r.syncPeersLocked(h))
		}
		names, touched, kept := false, map[netip.Addr]bool{}, map[netip.Addr]bool{}
		for name, old := range was {
			now := r.view.Routes[name]
			ports, names = ports || len(old.Publish)+len(now.Publish) > 0, names || old.Address != now.Address
			touched[old.Address], touched[now.Address] = true, true
		}
		for name, now := range r.view.Routes {
			if old, changed := was[name]; touched[now.Address] && (!changed || old.Address == now.Address) {
				kept[now.Address] = true
			}
		}
		var gone []netip.Addr
		for _, old := range was { // first, because another workload may have the address now
			if old.Address.IsValid() && !kept[old.Address] {
				all, gone = append(all, r.routeLocked(h, "", routes.Route{Address: old.Address})), append(gone, old.Address)
			}
		}
		for addr, name := range r.holdersLocked() {
			if touched[addr] {
				all = append(all, r.routeLocked(h, name, r.view.Routes[name]))
			}
		}
		if ports {
			all = append(all, r.syncPortsLocked())
		}
		if names {
			all = append(all, r.writeNamesLocked())
		}
		forgetFlowsOf(gone)
		return errors.Join(all...)
	})
}

// routeLocked applies one route of the record. One without an owner is removed.
func (r *Router) routeLocked(h *netlink.Handle, name string, route routes.Route) error {
	addr, owned := route.Address, route.Owner == r.cfg.Host
	var err error
	if m, ok := r.view.Members[route.Owner]; ok && !owned {
		err = h.RouteReplace(r.tunnel.via(addr, routes.HostAddress(m.Number, addr), r.tunnel.index, unix.RT_TABLE_MAIN, recordMetric))
	} else {
		err = removeRoute(h, netlink.Route{Dst: only(addr), Priority: recordMetric})
	}
	switch p := r.placeOf(h, addr); {
	case p.released(h):
		if owned {
			err = errors.Join(err, r.announceLocked(h, p, name, route.Epoch, false))
		}
	case !owned: // the record has moved on, and is right by now
		err = errors.Join(err, r.withdrawLocked(h, addr), r.redirectLocked(p, route.Owner))
	}
	return errs.WrapAs(errs.Failed, err, "route %s", addr)
}

func (r *Router) syncRoutesLocked(h *netlink.Handle) error {
	var all []error
	wanted := map[string]bool{}
	for _, n := range r.view.Networks {
		wanted[n.Range.String()] = true
		all = append(all, h.RouteReplace(&netlink.Route{Dst: ipNet(n.Range), Type: unix.RTN_UNREACHABLE, Priority: rangeMetric, Protocol: ours}))
	}
	for _, like := range familiesOf(r.view.Networks) {
		all = append(all, h.RouteReplace(r.policy.loopRoute(like)))
	}
	for addr, name := range r.holdersLocked() {
		if _, in := r.view.NetworkOf(addr); in {
			wanted[only(addr).String()] = true
			all = append(all, r.routeLocked(h, name, r.view.Routes[name]))
		}
	}
	have, err := ourRoutes(h)
	for _, route := range have {
		recorded := route.Table == unix.RT_TABLE_MAIN && (route.Priority == recordMetric || route.Priority == rangeMetric)
		if recorded && !wanted[route.Dst.String()] {
			all = append(all, removeRoute(h, route))
		}
	}
	return errors.Join(append(all, err, r.syncPlacesLocked(h))...)
}

// removeAllLocked removes what the networks have needed, except the host's forwarding: others may count on it by now.
func (r *Router) removeAllLocked() error {
	if r.tunnel.index == 0 && !exists(TunnelLink) && !r.carrier.Exists() {
		return nil
	}
	return withHandle(func(h *netlink.Handle) error {
		have, err := ourRoutes(h)
		all := []error{err}
		for _, route := range have {
			all = append(all, removeRoute(h, route))
		}
		r.passDockerLocked()
		removeIngressTable()
		all = append(all, r.policy.sync(h, r.view.Networks), removeLink(h, queueLink), removeLink(h, TunnelLink), r.carrier.Remove())
		all = append(all, r.loadRulesLocked(h), r.writeNamesLocked())
		if err := errors.Join(all...); err != nil {
			return fmt.Errorf("remove the tunnel: %w", err)
		}
		r.tunnel = tunnel{}
		return nil
	})
}

// NamesFile returns the path of the file that has the workloads' names and addresses, in the form of hosts(5).
func NamesFile(runDir string) string { return filepath.Join(runDir, "network-names") }

func (r *Router) writeNamesLocked() error {
	file := NamesFile(r.cfg.RunDir)
	if len(r.view.Networks) == 0 {
		return errs.Except(os.Remove(file), fs.ErrNotExist)
	}
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(r.view.Routes)) {
		text = fmt.Appendf(text, "%s %s\n", r.view.Routes[name].Address, name)
	}
	return errs.Wrap(durable.Replace(file, text), "list the services' names")
}
