package firewall

import (
	"context"
	"encoding/json"
	"net/netip"
	"os"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/probe"
	"drover/worker/records"
)

// passesHost reports whether a host's firewall sees a workload's clients. Those of a macvlan go past it, and a pod's are the
// business of its cluster.
func passesHost(spec workload.Spec) bool {
	_, isRouted := spec.Routed()
	return spec.Pod == nil && (isRouted || !spec.HasOwnNetwork())
}

func addressOf(spec workload.Spec) netip.Addr {
	prefix, _ := netip.ParsePrefix(spec.Address) // it may have none
	return prefix.Addr()
}

// serviceOf finds the listeners of a workload's processes. container is nil unless it is one.
func (b *Book) serviceOf(spec workload.Spec, pids []int, container *workerapi.Container) (Service, error) {
	s := Service{Address: addressOf(spec), IsContainer: spec.IsContainer(), IsRouted: spec.HasOwnNetwork()}
	for _, other := range b.here.Store.Others(spec.Name) {
		s.Others = append(s.Others, addressOf(other.Spec))
	}
	for _, p := range spec.Publish {
		s.Published = append(s.Published, Port{Number: p.Host, UDP: p.UDP})
	}
	network := os.Getpid()
	if s.IsRouted && len(pids) > 0 {
		network = pids[0]
	}
	listeners, err := probe.Listeners(network, pids)
	if container != nil {
		for _, l := range container.Ports {
			if l.Address == "0.0.0.0" { // docker also publishes it for IPv6
				l.Address = "::"
			}
			listeners = append(listeners, l)
		}
	}
	isChosen := probe.NewPorts(listeners).IsFixed
	for _, l := range listeners {
		if addr, err := netip.ParseAddr(l.Address); err == nil {
			at := netip.AddrPortFrom(addr, uint16(l.Port))
			s.Listeners = append(s.Listeners, Listener{At: at, UDP: l.IsUDP(), MayBeClient: l.IsUDP() && !isChosen(l)})
		}
	}
	return s, errs.Wrap(err, "list the ports of service %s", spec.Name)
}

// survey returns who can reach the named workload here.
func (b *Book) survey(ctx context.Context, s Service, name string) (Access, error) {
	h, err := b.read()
	if err != nil {
		return Access{}, err
	}
	return h.Survey(ctx, s, b.closuresOf(name)), nil
}

// Inspect adds to an inventory who can reach its tree, and returns the source's findings about that.
func (b *Book) Inspect(ctx context.Context, inv *workerapi.Inventory) ([]workerapi.Finding, error) {
	if b == nil || !passesHost(inv.Spec) {
		return nil, nil
	}
	var pids []int
	for _, p := range inv.Processes {
		pids = append(pids, p.Host)
	}
	s, err := b.serviceOf(inv.Spec, pids, inv.Container)
	if err != nil {
		return nil, err
	}
	a, err := b.survey(ctx, s, inv.Workload)
	if err != nil {
		return nil, err
	}
	inv.Firewall, err = json.Marshal(a)
	inv.KeepsOut = a.Restricts()
	return sourceFindings(inv.Host, s, a), err
}

// SameClients fails if this host's firewall treats the ports in a tree's inventory otherwise by now.
func (b *Book) SameClients(ctx context.Context, inv workerapi.Inventory) error {
	then, err := parseAccess(inv.Firewall)
	if b == nil || err != nil {
		return err
	}
	s, err := b.serviceOf(inv.Spec, b.here.Store.Get(inv.Workload).Pids(), inv.Container)
	if err != nil {
		return err
	}
	now, err := b.survey(ctx, s, inv.Workload)
	if port, has := now.ChangedSince(then); has {
		return errs.New(errs.Conflict, "who can reach port %s of %s has changed on %s during the move", port, inv.Workload, b.host).WithNext("repeat the move")
	}
	return err
}

// surveyShare is how many times as long as a survey has taken its result also serves further restore points.
const surveyShare = 20

// Saver returns a function that says who can reach r's tree, for its checkpoint or each of its restore points.
func (b *Book) Saver(r records.Record) func(context.Context, *workerapi.Container) (json.RawMessage, error) {
	var last json.RawMessage
	var listeners []Listener
	var holdsUntil time.Time
	return func(ctx context.Context, container *workerapi.Container) (json.RawMessage, error) {
		began := time.Now()
		if b == nil || !passesHost(r.Spec) {
			return nil, nil
		}
		s, err := b.serviceOf(r.Spec.WithSettingsOf(b.here.Store.Get(r.Spec.Name).Spec), r.Pids(), container)
		if err != nil {
			return nil, err
		}
		if len(s.Listeners) == 0 { // it may have ended since its dump
			s.Listeners = listeners
		}
		if began.Before(holdsUntil) && slices.Equal(s.Listeners, listeners) {
			return last, nil
		}
		began = time.Now()
		a, err := b.survey(ctx, s, r.Spec.Name)
		if err != nil {
			return nil, err
		}
		listeners, holdsUntil = s.Listeners, time.Now().Add(surveyShare*time.Since(began))
		last, err = json.Marshal(a)
		return last, err
	}
}
