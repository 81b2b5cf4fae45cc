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
)

// makeParts creates the components that Config.Parts leaves nil.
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
	h, err := service.Open(context.Background(), a.servicesConfig(digests))
	if err != nil {
		return err
	}
	a.services = h
	a.workloadCalls = h
	a.doctor = doctor.Doctor{
		Workloads: h.Workloads, Facts: a.knownHost, Digests: digests, Peers: &servers.Finder{}, RunDir: a.cfg.RunDir,
		MayMoveCold: h.MayMoveCold, Tunnel: a.router,
	}
	if a.ownsMachine() {
		a.doctor.Attached = h.Attached()
		a.doctor.Local = h.Local()
		a.doctor.Firewall = h.Access()
		a.doctor.Peers = &servers.Finder{Memory: h.Servers()}
	}
	return nil
}

// servicesConfig returns what this host's services need of the daemon and of the doctor.
func (a *Agent) servicesConfig(digests *doctor.DigestCache) service.Config {
	return service.Config{
		Host: a.cfg.Name, StateDir: a.cfg.StateDir, RunDir: a.cfg.RunDir, Log: a.log, OutputLimit: a.cfg.OutputLimit, Parts: a.cfg.Parts.Services,
		CRIU: a.cfg.CRIU, CRIUConnections: a.cfg.CRIUConnections, CRIUTasks: a.cfg.CRIUTasks, Fit: a.fit, Features: a.features, Tracker: a.tracker,
		Inspect: doctor.DumpOptions, Frozen: doctor.Frozen, Find: doctor.FindToCopy, Vacant: doctor.Vacant, Listening: doctor.Listening,
		Prober: &a.addresses, Router: a.router, Drift: a.drift, Leased: leases.Has(a.leaseDir()), MayHaveRun: mayHaveRun(a.past),
		OnExit: func(st workload.Status) { a.guard.TreeEnded(st.Name) },
		Doctor: func(ctx context.Context, name string) (workerapi.Inventory, error) {
			return a.doctor.Inspect(ctx, name)
		},
		Wants: func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error) {
			return doctor.Wants(ctx, inv, digests)
		},
	}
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
func (a *Agent) chooseTracker(_ context.Context, name string, t engine.Tree) (track.Tracker, error) {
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
			return track.NewWP(t, keeper.StartInjector, a.log)
		case "softdirty":
			return track.NewSoftDirty(t)
		}
		return track.NewHash(t)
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
