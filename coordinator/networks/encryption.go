package networks

import (
	"context"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/protocol"
	"drover/internal/wait"
)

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
			err = obstacle(s, ns.heard, e)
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
			err = node.UpgradeUnfinished("an encrypted tunnel")
			return
		}
		for _, h := range inTunnel(s) {
			hosts = append(hosts, h.Name)
		}
		err = allAnswer(s, ns.heard)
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

// heard implements hearing.
func (ns *Networks) heard(host string) (said routes.Report, answers bool) {
	return ns.fleet.Report(host).Facts.Tunnel, !ns.fleet.Silent(host, time.Now())
}

// changeOverPoll is how often the leader looks whether it can encrypt the tunnel.
const changeOverPoll = time.Second

// ChangeOver encrypts the networks that were added before all hosts could do so, as soon as nothing stands in the way.
func (ns *Networks) ChangeOver(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, changeOverPoll) {
		var due, over bool
		ns.node.Read(func(s *record.State) {
			due = isPending(s) && whyPending(s, ns.heard) == nil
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

// Report adds to a cluster's status why its networks are not encrypted, unless an admin has chosen that.
func (ns *Networks) Report(st *api.ClusterStatus) {
	ns.node.Read(func(s *record.State) { st.Reasons = append(st.Reasons, plainReasons(s, ns.heard)...) })
}
