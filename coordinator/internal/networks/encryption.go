package networks

import (
	"context"
	"strings"
	"time"

	"drover/coordinator/internal/base"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/protocol"
	"drover/internal/wait"
)

// A host that misses a change of the encryption or of the keys is cut off from the others. So each change waits until
// all hosts answer.

// SetEncryption implements api.Calls.
func (ns *Networks) SetEncryption(ctx context.Context, e routes.Encryption) error {
	if err := e.Check(); err != nil {
		return err
	}
	if err := ns.node.Fresh(ctx); err != nil {
		return err
	}
	var same bool
	var err error
	ns.node.Read(func(s *record.State) {
		if same = s.Routing.Tunnel.Encryption == e; !same {
			err = ns.obstacle(s, e)
		}
	})
	if err == nil && !same {
		err = ns.node.Record(ctx, record.TunnelEncrypt{Encryption: e})
	}
	if err != nil {
		return err
	}
	return ns.awaitAll(ctx, func() []string { return ns.behind(nil) })
}

// RotateTunnelKeys implements api.Calls.
func (ns *Networks) RotateTunnelKeys(ctx context.Context) (hosts []string, err error) {
	if err := ns.node.Fresh(ctx); err != nil {
		return nil, err
	}
	hosts = []string{}
	ns.node.Read(func(s *record.State) {
		if s.Level() <= protocol.Previous {
			err = base.UpgradeUnfinished("an encrypted tunnel")
			return
		}
		for _, h := range inTunnel(s) {
			hosts = append(hosts, h.Name)
		}
		err = ns.allAnswer(s)
	})
	if err == nil {
		err = ns.node.Record(ctx, record.TunnelKeysRotate{})
	}
	if err != nil {
		return nil, err
	}
	return hosts, ns.awaitAll(ctx, func() []string {
		if late := ns.withFormerKeys(); len(late) > 0 {
			return late
		}
		return ns.behind(nil)
	})
}

// withFormerKeys returns the hosts whose key in the record is older than the last rotation.
func (ns *Networks) withFormerKeys() (hosts []string) {
	ns.node.Read(func(s *record.State) {
		for _, h := range inTunnel(s) {
			said := ns.fleet.Report(h.Name).Facts.Tunnel
			if !h.Tunnel.Key.IsZero() && (said.Rotation < s.Routing.Tunnel.Rotation || said.Key != h.Tunnel.Key) {
				hosts = append(hosts, h.Name)
			}
		}
	})
	return hosts
}

// awaitAll waits until no host is late, if the cluster has networks.
func (ns *Networks) awaitAll(ctx context.Context, late func() []string) error {
	var used bool
	ns.node.Read(func(s *record.State) { used = len(s.Routing.Networks) > 0 })
	if !used {
		return nil
	}
	if hosts := await(ctx, 2*takenWithin, late); len(hosts) > 0 {
		return errs.New(errs.Unavailable, "the change is recorded, but has not reached %s yet", strings.Join(hosts, ", ")).
			WithNext("drover list networks shows the state of the hosts")
	}
	return nil
}

// inTunnel returns the hosts that are an end of the tunnel now, by name.
func inTunnel(s *record.State) (hosts []record.Host) {
	for _, h := range base.Sorted(s.Hosts) {
		if h.Tunnel.Number != 0 && len(s.Routing.Networks) > 0 {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

func (ns *Networks) allAnswer(s *record.State) error {
	for _, h := range inTunnel(s) {
		if ns.fleet.Silent(h.Name, time.Now()) {
			return errs.New(errs.Conflict, "host %s does not answer, and would be cut off from the networks", h.Name).
				WithNext("start its worker; if the host is gone: drover rm host/%s", h.Name)
		}
	}
	return nil
}

// obstacle says why the tunnel's encryption cannot be changed now.
func (ns *Networks) obstacle(s *record.State, to routes.Encryption) error {
	if s.Level() <= protocol.Previous {
		return base.UpgradeUnfinished("an encrypted tunnel")
	}
	if err := ns.allAnswer(s); err != nil {
		return err
	}
	for _, h := range inTunnel(s) {
		if to == routes.Encrypted && (h.Tunnel.Key.IsZero() || ns.fleet.Report(h.Name).Facts.Tunnel.Key.IsZero()) {
			return errs.New(errs.Conflict, "host %s has reported no key for the tunnel", h.Name).
				WithNext("if that lasts, its kernel has neither WireGuard nor tun devices: run modprobe wireguard there")
		}
	}
	for _, m := range base.Sorted(s.Migrations) {
		if !m.Phase.Final() && s.Workloads[m.Workload].Spec.Network != "" { // the packets that it diverts would be lost
			return errs.New(errs.Conflict, "service %s is moving", m.Workload).WithNext("wait for that: drover watch %s", m.Workload)
		}
	}
	return nil
}

// isPending reports whether the cluster has networks that wait to be encrypted.
func isPending(s *record.State) bool {
	return s.Routing.Tunnel.Encryption == routes.Pending && len(s.Routing.Networks) > 0
}

// whyPending says what the encryption of the networks waits for, or returns nil.
func (ns *Networks) whyPending(s *record.State) error {
	if !isPending(s) {
		return nil
	}
	return ns.obstacle(s, routes.Encrypted)
}

// changeOverPoll is how often the leader looks whether it can encrypt the tunnel.
const changeOverPoll = time.Second

// ChangeOver encrypts the networks that were added before all hosts could do so, as soon as nothing stands in the way.
func (ns *Networks) ChangeOver(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, changeOverPoll) {
		var due, over bool
		ns.node.Read(func(s *record.State) {
			due = isPending(s) && ns.whyPending(s) == nil
			over = !isPending(s) && s.Level() > protocol.Previous // later networks are encrypted from their start
		})
		if over {
			return
		}
		if !due {
			continue
		}
		if _, err := ns.node.Propose(ctx, ns.node.Self(), record.TunnelEncrypt{Encryption: routes.Encrypted, IfPending: true}); err != nil {
			ns.node.Log.Info("the tunnel could not be encrypted yet", "error", err)
		}
	}
}
