package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/pids"
)

// PidHooks returns the hooks for a tree whose images have no pid namespace. CRIU must give each process its former pid, so
// the tree gets a new namespace if r plans one, or if one of its pids turns out to be in use on this host. In the second
// case the hooks set r.Place.PidCounter, which later hooks may read.
func PidHooks(h *resources.Host, r *records.Record) []hooks.Restore {
	return []hooks.Restore{checkPids(h, r), pidNamespace(h, r)}
}

// checkPids returns the hook that restarts the restore with a pid namespace if one of the tree's pids is in use. Both the
// tree and this host may have started processes since the restore was planned. A drill's keeper is confined, and cannot
// enter a namespace that was not planned, so the whole drill has to begin again.
func checkPids(h *resources.Host, r *records.Record) hooks.Restore {
	return hooks.Restore{
		Name: hooks.CheckPids,
		ImagesReady: func(req engine.RestoreRequest) error {
			if r.Place.PidCounter != 0 || !inject.Supported {
				return nil
			}
			wanted := pids.OfImages(files.Through(req.Images))
			if !pids.AnyInUse(wanted) {
				return nil
			}
			if h.Drill {
				h.DrillPidTaken.Store(true)
				return errors.New("a pid of the service has just been taken")
			}
			r.Place.PidCounter = pids.NamespaceCounter(wanted)
			return fmt.Errorf("a pid of the service has just been taken: %w", hooks.ErrRestart)
		},
	}
}

// pidNamespace returns the hook that makes the pid namespace, if r plans one, and corrects the tree's pid files.
func pidNamespace(h *resources.Host, r *records.Record) hooks.Restore {
	t := pids.NamespacedTree{Hidden: h.Drill}
	var ns *pids.Namespace
	return hooks.Restore{
		Name: hooks.PidNamespace,
		Before: func(ctx context.Context, req *engine.RestoreRequest) (err error) {
			if r.Place.PidCounter == 0 {
				return nil
			}
			if ns, t.PidFile, err = makePidNamespace(ctx, h, *r); err != nil {
				return err
			}
			inherit := map[string]*os.File{engine.Init: ns.Init}
			maps.Copy(inherit, req.Inherit)
			req.Inherit = inherit
			return nil
		},
		After: func(req engine.RestoreRequest, hold engine.Hold) error {
			c, err := image.ReadConfinement(files.Through(req.Images))
			if err != nil {
				return err
			}
			t.Root, t.Before = hold.Pid(), c.HostPids
			for _, v := range r.Place.Volumes {
				t.Volumes = append(t.Volumes, v.At())
			}
			return t.Settle(ns)
		},
		Cleanup: func(error) {
			if ns != nil {
				ns.Close()
			}
		},
	}
}

// makePidNamespace starts the first process of a new pid namespace. It also returns the pid file of the tree's service.
func makePidNamespace(ctx context.Context, h *resources.Host, r records.Record) (*pids.Namespace, string, error) {
	offer, err := r.Service.Offer(ctx)
	p := pids.NamespacePlan{
		Workload: r.Spec.Name, Binary: h.Binary, Cgroup: string(cgroup.For(h.Mount, keeper.Group)), Home: h.Store.Home(r.Spec.Name),
		Counter: r.Place.PidCounter, Notifies: offer.Cgroup != "" && !h.Drill, Placeholder: r.Place.Placeholder,
	}
	if err == nil && h.Drill {
		p.Like, err = h.Keeper(r.Spec.Name).Pid(ctx)
		offer.PidFile = ""
	}
	if err != nil {
		return nil, "", err
	}
	ns, err := pids.StartNamespace(p)
	return ns, offer.PidFile, err
}
