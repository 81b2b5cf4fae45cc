package networks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// askWithin bounds a host's search of its conntrack table.
const askWithin = 10 * time.Second

// Passing returns the connections that a host forwards for workloads on other hosts.
func (ns *Networks) Passing(ctx context.Context, host string) ([]routes.Transit, error) {
	all, err := ns.ask(ctx, host, workerapi.PassingQuery{})
	count := 0
	for _, p := range all {
		count += p.Count()
	}
	if err != nil || count == 0 || count > namedAtOnce {
		return all, err
	}
	if all, err = ns.ask(ctx, host, workerapi.PassingQuery{List: true}); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	for i, p := range all {
		if all[i].Connections = nil; ns.allEnded(ctx, p) {
			all[i].Incoming, all[i].Outgoing = nil, 0
		}
	}
	return slices.DeleteFunc(all, func(p routes.Transit) bool { return p.Count() == 0 && !p.Enters }), nil
}

// allEnded reports whether a workload's owner confirms that it has none of the connections any more. A connection
// tracker takes a connection for established until it expires if its reset overtakes data, as when a download is aborted.
func (ns *Networks) allEnded(ctx context.Context, p routes.Transit) bool {
	w, err := ns.node.Workload(p.Workload)
	if err != nil || w.Migration != "" || len(p.Connections) == 0 {
		return false
	}
	owner, err := ns.fleet.Awake(w.Owner)
	if err != nil {
		return false
	}
	if has, err := owner.Connected(ctx, w.Name, p.Connections); has || err != nil {
		return false
	}
	now, err := ns.node.Workload(w.Name)
	return err == nil && now.Migration == "" && now.Epoch == w.Epoch
}

// ask sends a host a query about its transit connections. It returns nothing if the host was never in a network.
func (ns *Networks) ask(ctx context.Context, host string, q workerapi.PassingQuery) ([]routes.Transit, error) {
	h, err := ns.node.Host(host)
	if err != nil || h.Tunnel.Number == 0 {
		return nil, err
	}
	worker, err := ns.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	all, err := worker.Passing(ctx, q)
	return all, errs.Wrap(err, "ask host %s which connections pass through it", host)
}

const (
	namedAtOnce = 4096                   // connections in one call to an owner
	resetsPass  = 200 * time.Millisecond // how long their resets take to pass the host
)

// CutPassing implements api.Calls. The workloads' owners reset the connections while the host still translates their
// addresses, so that the resets reach the peers.
func (ns *Networks) CutPassing(ctx context.Context, host string) ([]routes.Transit, error) {
	all, err := ns.ask(ctx, host, workerapi.PassingQuery{List: true})
	all = slices.DeleteFunc(all, func(p routes.Transit) bool { return p.Count() == 0 })
	if err != nil || len(all) == 0 {
		return nil, err
	}
	for i, p := range all {
		if err := ns.reset(ctx, p); err != nil {
			return nil, errs.New(errs.KindOf(err), "reset the connections of %s that pass through %s: %w", p.Workload, host, err).WithNext("repeat the command")
		}
		all[i].Connections = nil
		ns.node.Log.Info("connections were reset, so that a host can stop", "host", host, "workload", p.Workload, "connections", p.Count(), "by", node.By(ctx))
	}
	wait.Sleep(ctx, resetsPass)
	_, err = ns.ask(ctx, host, workerapi.PassingQuery{Forget: true})
	return all, err
}

func (ns *Networks) reset(ctx context.Context, p routes.Transit) error {
	w, err := ns.node.Workload(p.Workload)
	if err != nil || w.Ended() { // the workload is gone, and so are its sockets
		return nil
	}
	if w.Migration != "" {
		return errs.New(errs.Conflict, "migration %s moves it", w.Migration)
	}
	owner, err := ns.fleet.Awake(w.Owner)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	for some := range slices.Chunk(p.Connections, namedAtOnce) {
		if err := owner.Reset(ctx, w.Name, some); err != nil {
			return err
		}
	}
	return nil
}

// Depends returns what would break in the networks if the hosts were switched off now. Silent hosts are not asked about
// their traffic.
func (ns *Networks) Depends(ctx context.Context, hosts []string) (all []reason.Reason) {
	var used bool
	ns.node.Read(func(s *record.State) { used = len(s.Routing.Networks) > 0 })
	if !used {
		return nil
	}
	if names := ns.Await(ctx, hosts...); len(names) > 0 {
		all = append(all, reason.New(reason.WaitsForHost, "the newest routes have not reached %s, which may still send through %s", node.Listed(names), node.Listed(hosts)).
			WithCommand("ask again in a few seconds"))
	}
	for _, host := range hosts {
		if !ns.fleet.Silent(host, time.Now()) {
			all = append(all, ns.through(ctx, host)...)
		}
	}
	return append(all, ns.unclaimed(hosts)...)
}

// through returns a reason for each workload whose traffic passes through a host.
func (ns *Networks) through(ctx context.Context, host string) []reason.Reason {
	transit, err := ns.Passing(ctx, host)
	if err != nil {
		return []reason.Reason{reason.New(reason.WaitsForHost, "%v", err).WithCommand("ask again in a few seconds")}
	}
	return reasonsOf(host, transit)
}

func reasonsOf(host string, transit []routes.Transit) (all []reason.Reason) {
	for _, p := range transit {
		if p.Count() > 0 {
			all = append(all, reason.New(reason.ConnectionsPass, "%s through %s (%s)", counted(p), host, kinds(p)).
				WithCommand("if they may be reset: drover drain %s --cut-after 0s", host))
		}
		if p.Enters {
			all = append(all, reason.New(reason.AddressUnsettled, "the network still delivers packets for %s to %s", p.Workload, host).
				WithCommand("ask again in a few seconds; if that stays so, see to the routing daemon or the provider"))
		}
	}
	return all
}

func counted(p routes.Transit) string {
	if p.Count() == 1 {
		return "1 connection of " + p.Workload + " passes"
	}
	return fmt.Sprintf("%d connections of %s pass", p.Count(), p.Workload)
}

func kinds(p routes.Transit) string {
	var parts []string
	for _, port := range slices.Sorted(maps.Keys(p.Incoming)) {
		parts = append(parts, fmt.Sprintf("%d to port %d", p.Incoming[port], port))
	}
	if p.Outgoing > 0 {
		parts = append(parts, fmt.Sprintf("%d outgoing", p.Outgoing))
	}
	return strings.Join(parts, ", ")
}

// unclaimed returns a reason for each address that the provider may still route to one of the hosts.
func (ns *Networks) unclaimed(hosts []string) (all []reason.Reason) {
	ns.node.Read(func(s *record.State) {
		for _, h := range node.Sorted(s.Hosts) {
			for _, u := range ns.fleet.Report(h.Name).Facts.Tunnel.Unclaimed {
				if slices.Contains(hosts, u.Entry) {
					all = append(all, reason.New(reason.AddressUnsettled, "the provider still routes the address of %s to %s, and not to %s", u.Workload, u.Entry, h.Name).
						WithCommand("ask again in a few seconds; drover show %s says if the hook fails", u.Workload))
				}
			}
		}
	})
	return all
}
