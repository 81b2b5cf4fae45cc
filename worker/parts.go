package worker

import (
	"context"

	"drover/engine"
	"drover/engine/criu"
	"drover/engine/track"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor"
	"drover/worker/keeper"
	"drover/worker/leases"
	"drover/worker/move/journal"
	"drover/worker/move/rules"
	"drover/worker/network/servers"
	"drover/worker/service"
	"drover/worker/tree"
)

// makeParts creates the components that AgentConfig.Parts leaves nil.
func (a *Agent) makeParts() error {
	p := a.cfg.Parts
	if p.Engine == nil {
		p.Engine = criu.New(criu.Config{Path: a.cfg.CRIU, Log: a.log})
	}
	a.engine = newProber(p.Engine, a.log)
	a.tracker = p.Tracker
	if a.tracker == nil {
		a.tracker = a.chooseTracker
	}
	a.guard = a.newGuard() // a tree may end as soon as the workloads are open
	digests := doctor.NewDigestCache()
	a.workloads = p.Workloads
	var mayMoveCold func(context.Context, workload.Status) error
	var attached doctor.Attached
	finder := &servers.Finder{}
	var local doctor.Local
	var firewall doctor.Firewall
	if a.workloads == nil {
		h, err := service.Open(context.Background(), service.Config{
			Host: a.cfg.Name, StateDir: a.cfg.StateDir, RunDir: a.cfg.RunDir, CRIU: a.cfg.CRIU, Inspect: doctor.DumpOptions, Frozen: doctor.Frozen, Fit: a.fit, Log: a.log, OutputLimit: a.cfg.OutputLimit,
			Find:   doctor.FindToCopy,
			Vacant: doctor.Vacant, Prober: &a.addresses, Features: a.features, Leased: leases.Has(a.leaseDir()),
			Listening: doctor.Listening, Router: a.router, Drift: a.drift, CRIUConnections: a.cfg.CRIUConnections, CRIUTasks: a.cfg.CRIUTasks,
			MayHaveRun: mayHaveRun(a.past),
			OnExit:     func(st workload.Status) { a.guard.TreeEnded(st.Name) },
			Doctor: func(ctx context.Context, name string) (workerapi.Inventory, error) {
				return a.doctor.Inspect(ctx, name)
			},
			Wants: func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error) {
				return doctor.Wants(ctx, inv, digests)
			},
		})
		if err != nil {
			return err
		}
		a.workloads, mayMoveCold = h, h.MayMoveCold
		a.attached, a.jobs, attached = h.Attached(), h.Attached(), h.Attached()
		a.oldData, a.local, local = h.OldData, h.Local(), h.Local()
		finder.Memory = h.Servers()
		firewall, a.sameClients = h.Access(), h.Access().SameClients
	}
	a.workloadCalls = a.workloads
	a.doctor = p.Doctor
	if a.doctor == nil {
		a.doctor = ownDoctor{doctor.Doctor{
			Workloads: a.workloads.Workloads, Facts: a.knownHost, Digests: digests, Peers: finder, RunDir: a.cfg.RunDir, MayMoveCold: mayMoveCold,
			Tunnel: a.router, Attached: attached, Local: local, Firewall: firewall,
		}}
	}
	return nil
}

// fit checks that the engine can dump and restore trees. It never blocks; callers that need the first probe have waited
// for it.
func (a *Agent) fit() error { return a.engine.now().fit() }

// features returns what the installed CRIU can do. It waits for a probe only after a start or an upgrade.
func (a *Agent) features(ctx context.Context) engine.Features {
	_ = a.engine.await(ctx) // the caller notices the end of ctx
	return a.engine.now().Features
}

// chooseTracker creates the requested tracker, or the best that works here. If that fails later, the next best takes
// over.
func (a *Agent) chooseTracker(_ context.Context, name string, source tree.SourceTree) (track.Tracker, error) {
	can := a.engine.now()
	if can.err != nil {
		return nil, can.err
	}
	f := can.Features
	chosen, err := track.Choose(f, name)
	if err != nil {
		return nil, err
	}
	return track.NewFalling(append([]string{chosen}, track.After(f, chosen)...), func(name string) track.Tracker {
		switch name {
		case "wp":
			return track.NewWP(source.Tree(), keeper.StartInjector, a.log)
		case "softdirty":
			return track.NewSoftDirty(source.Tree())
		}
		return track.NewHash(source.Tree())
	}, a.log), nil
}

// mayHaveRun lists the unfinished live moves to this host that have had COMMIT.
func mayHaveRun(past []journal.Record) (ids []migration.ID) {
	sessions, _ := rules.Replay(past) // Recover reports a journal that cannot be read
	for _, p := range sessions {
		if p.MayHaveRun() {
			ids = append(ids, p.Req.Migration)
		}
	}
	return ids
}
