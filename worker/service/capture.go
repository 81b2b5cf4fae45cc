package service

import (
	"context"
	"log/slog"
	"sync"

	"drover/engine"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/driver/kinds"
	"drover/worker/execs"
	"drover/worker/files/local"
	"drover/worker/network/firewall"
	"drover/worker/network/servers"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/snapshot"
)

// The code in capture*.go takes checkpoints and restore points of a host's workloads. A checkpoint is one complete image in a
// directory; restore points are taken again and again, and only their changes are sent to other hosts.
//
// The package orders the steps and holds the locks; worker/snapshot writes the data. Start with checkpoint.go.

// Capturer takes checkpoints and restore points.
type Capturer struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *Registry
	Services *managerController
	Follower *Follower
	Attached *attached.Controller
	Servers  *servers.Book
	Access   *firewall.Book
	Local    *local.Controller
	Outputs  *Outputs
	Dumper   *Dumper
	Mover    *Mover
	Execs    *execs.Set

	// Find discovers the directories that a tree uses besides its volumes. It may be nil.
	Find func(ctx context.Context, w workload.Status, here []workload.Status, changed []string) ([]string, error)
	// Doctor inspects a workload as for a move. It may be nil.
	Doctor func(ctx context.Context, name string) (workerapi.Inventory, error)
	// Fit fails if this host cannot dump and restore trees.
	Fit func() error
	// Features returns what this host's CRIU can do.
	Features func(context.Context) engine.Features

	treeLocks Table[treeLock]
	copied    sync.Map // for each workload, the volumes.Member with the directories of its Taker
	refusals  sync.Map // for some workloads, their last refusal
}

// refreshLocked asks a container's manager for its present settings, stores them in the record, and returns the record.
func (ca *Capturer) refreshLocked(ctx context.Context, e *Entry) (records.Record, error) {
	r := e.Record()
	if !r.Spec.IsContainer() || r.State != workload.Running {
		return r, nil
	}
	if err := kinds.Driver(r.Spec).Source.Refresh(ctx, &r); err != nil {
		return r, err
	}
	return r, ca.Here.Store.Put(r)
}

// subject collects what package snapshot needs to capture r's tree. besides are directories that it must not copy.
func (ca *Capturer) subject(ctx context.Context, r records.Record, besides ...string) snapshot.Subject {
	s := snapshot.Subject{
		Host: ca.Here, Driver: kinds.Driver(r.Spec), Record: r, Engine: ca.Dumper.Engine(ca.Here.Keeper(r.Spec.Name), r), CRIU: ca.Features(ctx).Version,
		Attached: ca.Attached.SaverOf(r).Save,
		Firewall: ca.Access.Saver(r),
		Servers:  func() []workerapi.LocalServer { return ca.Servers.Of(r.Spec.Name) },
	}
	if picker := ca.Local.Storer(r, besides...); picker != nil {
		s.Local = picker
	}
	return s
}
