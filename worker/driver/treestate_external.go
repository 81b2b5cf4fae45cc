package driver

import (
	"context"
	"errors"

	"drover/engine"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/resources"
)

// dumpExternalConnections returns the hook that relays the connections which cannot leave the host, or removes them from
// the images. See package sockets.
func dumpExternalConnections(h *resources.Host, r records.Record) hooks.Dump {
	spec := r.Spec
	var policy sockets.CutPolicy
	return hooks.Dump{
		Name: hooks.ExternalConnections,
		Before: func(_ context.Context, req *engine.DumpRequest) error {
			req.Options.HostSockets = sockets.ServiceSockets()
			req.Options.ResetConnections = req.Options.ResetConnections || spec.ResetConnections
			policy = sockets.CutPolicy{
				Spec: spec, Options: req.Options, Leaves: r.Role == migration.Source, Address: h.Address(spec).Addr(),
				OwnNetwork: proc.Namespace(req.Tree.Pid, "net") != proc.Namespace(proc.ThisThread, "net"),
			}
			return nil
		},
		WhileFrozen: func(req engine.DumpRequest) error {
			if spec.IsContainer() && policy.OwnNetwork && policy.Leaves && req.Options.ResetConnections && !spec.Relays() {
				return readNAT(&policy, req.Tree.Pid)
			}
			return nil
		},
		After: func(req engine.DumpRequest, _ engine.Hold) error {
			if _, ok := spec.Routed(); ok && h.Router != nil && policy.Leaves && !policy.OwnNetwork {
				if err := relay(h.Router, req.Images, policy); err != nil {
					return err
				}
			}
			return sockets.Cut(files.Through(req.Images), policy)
		},
	}
}

// readNAT tells the policy which translated connections of a container on a bridge move with it: those to its published
// ports, and those with the other members of its set. pid is the container's first process.
func readNAT(policy *sockets.CutPolicy, pid int) error {
	netns := proc.Path(pid, "ns/net")
	published, err := sockets.PublishedFlows(netns, policy.Address, policy.Options)
	withinSet, setErr := sockets.SetFlows(netns, policy.Options)
	policy.NAT = sockets.NewNAT(append(published, withinSet...))
	return errors.Join(err, setErr)
}

// restoreExternalConnections returns the hook that prepares the sockets whose connections the dump has removed. If that
// fails, a socket stays unconnected. Its program notices that too, so the failure is only logged.
func restoreExternalConnections(h *resources.Host, spec workload.Spec) hooks.Restore {
	var cut sockets.CutConnections
	return hooks.Restore{
		Name: hooks.ExternalConnections,
		ImagesReady: func(req engine.RestoreRequest) (err error) {
			cut, err = sockets.ReadCuts(files.Through(req.Images))
			return err
		},
		After: func(_ engine.RestoreRequest, hold engine.Hold) error {
			if len(cut) == 0 {
				return nil
			}
			if err := cut.Resume(proc.Below(hold.Pid())); err != nil {
				h.Log.Warn("a socket of a rebuilt tree is left unconnected", "workload", spec.Name, "error", err)
			}
			return nil
		},
	}
}
