package treestate

import (
	"context"
	"errors"

	"drover/engine"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/worker/internal/files"
	"drover/worker/internal/network"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/external"
)

// cutter is an engine whose images lack the connections that cannot leave the host. See package external.
type cutter struct {
	engine.Engine
	h   *resources.Host
	rec records.Record
}

// Dump implements engine.Engine.
func (c cutter) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	spec := c.rec.Spec
	req.Options.HostSockets = external.Sockets()
	req.Options.ResetConnections = req.Options.ResetConnections || spec.ResetConnections
	policy := external.Policy{
		Spec: spec, Options: req.Options, Leaves: c.rec.Role == migration.Source, Address: c.h.Address(spec).Addr(),
		OwnNetwork: proc.Namespace(req.Tree.Pid, "net") != proc.Namespace(proc.ThisThread, "net"),
	}
	if spec.Traits().Bridged && policy.OwnNetwork && policy.Leaves && req.Options.ResetConnections && !spec.Relays() {
		AlsoAtFreeze(&req, func() (err error) {
			var flows []network.Flow
			if policy.Address.IsValid() {
				flows, err = network.Flows(policy.Address)
			}
			within, unknown := external.SetFlows(proc.Path(req.Tree.Pid, "ns/net"), policy.Options)
			policy.NAT = external.NewNAT(append(flows, within...))
			return errors.Join(err, unknown)
		})
	}
	hold, err := c.Engine.Dump(ctx, req)
	if err != nil {
		return hold, err
	}
	if _, ok := spec.Routed(); ok && c.h.Router != nil && policy.Leaves && !policy.OwnNetwork {
		err = relay(c.h.Router, req.Images, policy)
	}
	if err == nil {
		err = external.Cut(files.Through(req.Images), policy)
	}
	if err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

// Restore implements engine.Engine. A socket that cannot be prepared stays unconnected, which its program notices too.
func (c cutter) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	var cut external.Connections
	OnceReady(&req, func() (err error) { cut, err = external.Read(files.Through(req.Images)); return err })
	hold, err := c.Engine.Restore(ctx, req)
	if err != nil || len(cut) == 0 {
		return hold, err
	}
	if err := cut.Resume(proc.Below(hold.Pid())); err != nil {
		c.h.Log.Warn("a socket of a rebuilt tree is left unconnected", "workload", c.rec.Spec.Name, "error", err)
	}
	return hold, nil
}
