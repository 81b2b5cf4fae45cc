package probe

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/network"
	"drover/worker/tree/cgroup"
)

// maxPorts is how many ports AskPorts probes. The record keeps no more results.
const maxPorts = 10

// AskPorts is Ask for a tree without probes. It connects to each TCP port on which the tree listens, and waits until the
// program has accepted the connection: the kernel completes it even for a program that hangs. The tree must have no other
// clients.
func (t Tree) AskPorts(ctx context.Context, within time.Duration, began time.Time) ([]workerapi.ProbeResult, error) {
	t.Inner = nil // these are the tree's own ports
	listeners, err := t.listeners()
	if err != nil {
		return nil, errs.Wrap(err, "find the ports on which the service listens")
	}
	within = cmp.Or(within, defaultLimit)
	req := workerapi.ProbeRequest{Within: within}
	ports := slices.CompactFunc(slices.Clone(listeners), func(a, b socktab.TCP) bool { return a.Local.Port() == b.Local.Port() })
	for _, l := range ports[:min(len(ports), maxPorts)] {
		req.Probes = append(req.Probes, t.probeOf(ctx, l.Local))
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	all, err := t.Ask(ctx, req, began)
	for i := 0; i < len(all) && err == nil; i++ {
		if err = t.awaitAccept(ctx, ports[i]); err != nil {
			all[i].Passed, all[i].Said = false, err.Error()
			err = errs.New(errs.Failed, "%s has not passed: %w", all[i].Probe, err).
				WithNext("see whether it needs another host that cannot be reached; if it never serves that port, give it a probe with --tcp, --http or --command")
		}
	}
	return all, err
}

// Ports returns the TCP ports on which the tree listens, sorted.
func (t Tree) Ports() (ports []int, _ error) {
	all, err := t.listeners()
	for _, l := range all {
		ports = append(ports, int(l.Local.Port()))
	}
	return slices.Compact(ports), err
}

// listeners returns the tree's listening sockets by port, and for each port those of IPv4 first. The members of a set may
// share a network namespace.
func (t Tree) listeners() ([]socktab.TCP, error) {
	all, err := t.allListeners()
	if err != nil || len(all) == 0 {
		return nil, err
	}
	pids, err := cgroup.Group(t.Status().Cgroup).Pids()
	own := proc.Sockets(pids...)
	all = slices.DeleteFunc(all, func(l socktab.TCP) bool { return !own[uint64(l.Inode)] })
	slices.SortFunc(all, func(a, b socktab.TCP) int {
		return cmp.Or(cmp.Compare(a.Local.Port(), b.Local.Port()), a.Local.Compare(b.Local))
	})
	return all, err
}

func (t Tree) allListeners() (all []socktab.TCP, err error) {
	err = network.Within(t.Address.NetNS(), func() (err error) {
		all, err = socktab.ListTCP(1 << socktab.Listening)
		return err
	})
	return all, err
}

// probeOf returns the probe that reaches a listener.
func (t Tree) probeOf(ctx context.Context, at netip.AddrPort) workerapi.Probe {
	if !at.Addr().IsUnspecified() {
		return workerapi.Probe{TCP: at.String()}
	}
	atOwnAddress := workerapi.Probe{TCP: strconv.Itoa(int(at.Port()))}
	if _, err := t.askOnce(ctx, atOwnAddress); err == nil {
		return atOwnAddress
	}
	loopback := netip.IPv6Loopback() // the socket may take only IPv6
	if at.Addr().Is4() {
		loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return workerapi.Probe{TCP: netip.AddrPortFrom(loopback, at.Port()).String()}
}

// awaitAccept waits until no connection is queued at a listener's port.
func (t Tree) awaitAccept(ctx context.Context, listener socktab.TCP) error {
	for {
		all, err := t.allListeners()
		all = slices.DeleteFunc(all, func(l socktab.TCP) bool { return l.Local.Port() != listener.Local.Port() })
		switch {
		case err != nil:
			return err
		case len(all) == 0:
			return errors.New("the program no longer listens there")
		case !slices.ContainsFunc(all, func(l socktab.TCP) bool { return l.Waiting > 0 }):
			return nil
		case !wait.Sleep(ctx, askEvery):
			return errors.New("the program does not accept the connection")
		}
	}
}
