// Package discovery says what runs on hosts besides their workloads, whether a host may go down with it, and how it could
// be adopted and moved. Hosts are asked each time; nothing is remembered. Start with Discovery, then examine.go.
//
// The files compose*.go keep the members of a compose project's set in step with what compose does. In a project that was
// adopted as a whole, a container that runs becomes a member (compose_join.go). One that has ended is left to the others
// when the project changes hosts (compose_carry.go).
package discovery

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/moves"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

const (
	listWithin  = 15 * time.Second // for a host's list
	hostsAtOnce = 32
)

// Discovery is a leader's view of the services that are not workloads.
type Discovery struct {
	node  *node.Node
	fleet *fleet.Fleet
	moves *moves.Moves
}

// New returns the Discovery for a new leadership term.
func New(n *node.Node, f *fleet.Fleet, mv *moves.Moves) *Discovery { return &Discovery{n, f, mv} }

// Rules returns the rules, with the built-in list and with what each host keeps.
func (d *Discovery) Rules() (rules api.UnmanagedRules) {
	d.node.Read(func(s *record.State) {
		rules = s.Unmanaged
		rules.Builtin, rules.Kept = api.BuiltinServices(), map[string][]string{}
		for name, h := range s.Hosts {
			if len(h.Keep) > 0 {
				rules.Kept[name] = h.Keep
			}
		}
	})
	return rules
}

// Change records a change of the rules.
func (d *Discovery) Change(ctx context.Context, change api.UnmanagedChange) (api.UnmanagedRules, error) {
	err := d.node.Record(ctx, record.UnmanagedSet{UnmanagedChange: change})
	return d.Rules(), err
}

// Unmanaged asks the hosts for their services.
func (d *Discovery) Unmanaged(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	hosts := slices.Compact(slices.Sorted(slices.Values(q.Hosts)))
	if len(hosts) == 0 {
		for _, h := range d.node.Hosts() {
			hosts = append(hosts, h.Name)
		}
	} else if err := d.node.CheckHosts(hosts); err != nil {
		return nil, err
	}
	return d.list(ctx, hosts, q.Own), ctx.Err()
}

// Left returns the hosts that still run an unmanaged service, apart from the host's own services, and the hosts that
// cannot list their services.
func (d *Discovery) Left(ctx context.Context, hosts []string) []api.Unmanaged {
	return slices.DeleteFunc(d.list(ctx, hosts, false), func(u api.Unmanaged) bool { return u.Unknown == "" && len(u.Services) == 0 })
}

func (d *Discovery) list(ctx context.Context, hosts []string, own bool) []api.Unmanaged {
	all, rules := make([]api.Unmanaged, len(hosts)), d.Rules()
	var asking errgroup.Group
	asking.SetLimit(hostsAtOnce)
	for i, host := range hosts {
		asking.Go(func() error {
			said, err := d.ask(ctx, host)
			all[i] = underRules(host, said, err, rules, own)
			return nil
		})
	}
	_ = asking.Wait() // each has its error in its result
	return all
}

func (d *Discovery) ask(ctx context.Context, host string) ([]workerapi.Service, error) {
	w, err := d.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listWithin)
	defer cancel()
	all, err := w.Unmanaged(ctx)
	if err != nil {
		return nil, err
	}
	for _, st := range d.fleet.Report(host).Trees {
		if _, unknown := d.node.Workload(st.Name); unknown == nil || !lives(st) {
			continue
		}
		// The record lacks this workload. Either the host has joined a new cluster, or the workload was removed after the
		// heartbeat, so ask the host again.
		if now, err := d.fleet.StatusOn(ctx, host, st.Name); err == nil && lives(now) {
			all = append(all, workerapi.Service{Name: "unknown:" + st.Name, Kind: workerapi.ServiceTree, Pid: now.Pid})
		} else if err != nil && errs.KindOf(err) != errs.NotFound {
			return nil, err
		}
	}
	return all, nil
}

func lives(st workload.Status) bool { return !fleet.Ended(st.State) && st.State != workload.Fenced }

// underRules applies the rules to a host's answer.
func underRules(host string, said []workerapi.Service, err error, rules api.UnmanagedRules, own bool) api.Unmanaged {
	u, kept := api.Unmanaged{Host: host, Services: []api.Service{}}, rules.Kept[host]
	if err != nil {
		u.Unknown = node.Short(err.Error())
		u.Refuses = rules.Refuse && !slices.Contains(kept, "*")
		return u
	}
	for _, s := range said {
		s.Name = node.Short(s.Name)
		is := api.Service{Service: s}
		is.Own = (api.MatchesService(rules.Builtin, s) || api.MatchesService(rules.Own, s)) && !api.MatchesService(rules.NotOwn, s)
		is.Kept = !is.Own && api.MatchesService(kept, s)
		if own || !is.Own {
			u.Services = append(u.Services, is)
		}
		u.Refuses = u.Refuses || rules.Refuse && !is.Own && !is.Kept
	}
	return u
}
