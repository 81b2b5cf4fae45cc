package inprocess

import (
	"slices"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/testenv/fakehost"
	"drover/testenv/testwait"
	"drover/transfer/link"
	"drover/worker"
	workerapi "drover/worker/api"
)

// Worker is one worker's host.
type Worker struct {
	*fakehost.Host
	Config worker.Config // for its next Start

	cluster *Cluster
	stop    func()
}

// AddWorker lets a host join, and starts its worker.
func (c *Cluster) AddWorker(name string) *Worker {
	c.t.Helper()
	w := c.JoinWorker(name)
	w.Start()
	w.Await("is up", func(h api.Host) bool { return h.State == "up" && h.Facts.Engine.Version != "" })
	return w
}

// JoinWorker lets a host join. Its worker does not run before Start.
func (c *Cluster) JoinWorker(name string) *Worker {
	c.t.Helper()
	host, address := c.World.Host(name), name+":7202"
	cfg := worker.Config{
		Name: name, Listen: address, StateDir: host.StateDir, RunDir: host.RunDir, Log: c.log,
		Identity: c.join(name, pki.RoleWorker, address),
		Parts: worker.Parts{
			Engine: host.Engine(), Tracker: host.Tracker, Dial: c.Network.From(name), Listener: c.Network.Listen,
			Images: func(string, int64) (release func() error, err error) { return func() error { return nil }, nil },
		},
	}
	for _, co := range c.coordinators {
		cfg.Coordinators = append(cfg.Coordinators, co.Config.Advertise)
	}
	return &Worker{Host: host, Config: cfg, cluster: c}
}

// Start runs the worker, with the state that it had, and waits until it answers.
func (w *Worker) Start() {
	c, cfg := w.cluster, w.Config
	c.t.Helper()
	cfg.Parts.Services = w.Parts()
	w.stop = c.run(cfg.Name, must(worker.New(cfg))(c.t).Run)
	calls := w.API()
	testwait.Until(c.t, cfg.Name+" answers", func() bool {
		_, err := calls.Host(c.t.Context())
		return err == nil
	})
}

// Stop ends the worker. Its trees and holds live on. Any goroutine may call it.
func (w *Worker) Stop() { w.stop() }

// API returns the worker as a coordinator reaches it.
func (w *Worker) API() workerapi.Calls {
	c := w.cluster
	pool := link.NewPool(c.Identity(pki.Coordinator("c1")), link.WithDial(c.Network.From("desk")))
	c.t.Cleanup(func() { pool.Close() })
	return workerapi.NewClient(pool.HTTP(w.Config.Listen, "worker:"+w.Config.Name))
}

// Await waits until the leader shows the host as wanted, and returns that.
func (w *Worker) Await(what string, wanted func(api.Host) bool) (host api.Host) {
	c := w.cluster
	c.t.Helper()
	testwait.Until(c.t, w.Config.Name+" "+what, func() bool {
		all, _ := c.API().Hosts(c.t.Context()) // after an error there are none
		i := slices.IndexFunc(all, func(h api.Host) bool { return h.Name == w.Config.Name && wanted(h) })
		if i >= 0 {
			host = all[i]
		}
		return i >= 0
	})
	return host
}
