package fakehost

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/keeper"
	"drover/worker/network/address"
	"drover/worker/records"
	"drover/worker/service"
	"drover/worker/tree/cgroup"
)

// Host is what outlasts a worker on one host: the kernel, the keepers and the directories.
type Host struct {
	StateDir, RunDir string

	world   *World
	name    string
	cgroups string

	mu       sync.Mutex
	boots    int
	places   map[string]*place
	services *service.Host // the latest that Open has made
}

// place is what a host has of one workload.
type place struct {
	host *Host
	name string

	mu     sync.Mutex
	tree   *Copy // the latest, also after its end
	kept   *Copy // the one that its keeper watches
	held   *hold
	dumped bool
	filler *modelFiller
	fenced bool
}

// Host creates a host.
func (w *World) Host(name string) *Host {
	dir := filepath.Join(w.dirs, name)
	return &Host{
		StateDir: filepath.Join(dir, "state"), RunDir: filepath.Join(dir, "run"),
		world: w, name: name, cgroups: filepath.Join(w.cgroups, name), places: map[string]*place{},
	}
}

// Parts returns the fakes for a worker that starts on the host now.
func (h *Host) Parts() *service.Parts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return &service.Parts{
		Keeper:  func(name string) keeper.Keeper { return fakeKeeper{h.place(name)} },
		Driver:  func(s workload.Spec) driver.Driver { return newDriver(h.place(s.Name)) },
		Address: func(s workload.Spec) address.Address { return fakeAddress{address.Host{}.Of(s), h.place(s.Name)} },
		Cgroups: h.cgroups,
		Boot:    fmt.Sprint("boot ", h.boots),
	}
}

// Open starts the host's services as a worker does, after closing those of the worker before.
func (h *Host) Open(log *slog.Logger) *service.Host {
	h.world.t.Helper()
	h.Close()
	services, err := service.Open(context.Background(), service.Config{
		StateDir: h.StateDir, RunDir: h.RunDir, Parts: h.Parts(), Tracker: h.Tracker, Log: cmp.Or(log, slog.New(slog.DiscardHandler)),
		Listening: func(int) []workerapi.Listener { return nil },
		Inspect: func(context.Context, workload.Spec, engine.Tree) (engine.Options, []int, error) {
			return h.world.options(), nil, nil
		},
	})
	if err != nil {
		h.world.t.Fatal(err)
	}
	h.world.t.Cleanup(h.Close)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.services = services
	return services
}

// Close ends what Open has started, if anything. Trees and keepers live on.
func (h *Host) Close() {
	h.mu.Lock()
	services := h.services
	h.services = nil
	h.mu.Unlock()
	if services != nil {
		services.Close()
	}
}

// Services returns the result of the latest Open.
func (h *Host) Services() *service.Host {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.services
}

// Spec returns the spec of a workload that a Host can run.
func Spec(name string) workload.Spec {
	return workload.Spec{Name: name, Kind: workload.Run, Command: []string{"sleep", "600"}}
}

// Run starts a workload among the services of Open.
func (h *Host) Run(name string, epoch migration.Epoch) *Copy {
	h.world.t.Helper()
	if _, err := h.Services().Start(context.Background(), Spec(name), epoch); err != nil {
		h.world.t.Fatal(err)
	}
	return h.Copy(name)
}

// Copy returns the workload's latest copy on this host, or nil if there never was one.
func (h *Host) Copy(workload string) *Copy { return h.place(workload).copy() }

// Output returns the path of the workload's standard output, which moves with it.
func (h *Host) Output(workload string) string {
	stored, err := records.OpenStore(h.StateDir)
	if err != nil {
		h.world.t.Fatal(err)
	}
	return filepath.Join(stored.Output(workload), "stdout")
}

// Busy reports whether a move has the workload's tree on this host, or a reservation for it.
func (h *Host) Busy(workload string) bool {
	return slices.ContainsFunc(h.Services().Parts(context.Background()), func(p service.Part) bool { return p.Spec.Name == workload })
}

// LoseHold kills the engine's process that holds the workload's tree, if one does.
func (h *Host) LoseHold(workload string) {
	if held := h.place(workload).hold(); held != nil {
		held.lose()
	}
}

// Thaw lets a workload's frozen tree run, as a person can through its cgroup.
func (h *Host) Thaw(workload string) { h.Copy(workload).release(Running) }

// LoseKeeper kills a workload's keeper. Its hold is lost, and the tree is not affected.
func (h *Host) LoseKeeper(workload string) {
	h.LoseHold(workload)
	p := h.place(workload)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = nil
}

// Crash ends the host's services, trees and keepers as a power cut would. The next worker finds that it has booted.
func (h *Host) Crash() {
	h.Close()
	h.mu.Lock()
	places := slices.Collect(maps.Values(h.places))
	h.boots++
	h.mu.Unlock()
	for _, p := range places {
		h.LoseKeeper(p.name)
		if c := p.copy(); c != nil {
			c.Kill(unix.SIGKILL)
		}
		p.endKeeper()
	}
}

func (h *Host) place(workload string) *place {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.places[workload] == nil {
		h.places[workload] = &place{host: h, name: workload}
	}
	return h.places[workload]
}

func (p *place) step(name string) error { return p.host.world.step(p.host.name + ":" + name) }

func (p *place) copy() *Copy {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tree
}

func (p *place) hold() *hold {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held
}

// start makes a new copy in a cgroup, which the keeper watches.
func (p *place) start(group string, s State) (*Copy, error) {
	c, err := p.host.world.newCopy(p, cgroup.Group(group), s)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tree = c
	p.kept = c
	return c, nil
}

// keep makes h the keeper's hold.
func (p *place) keep(h *hold) *hold {
	h.gone = make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = h
	return h
}

// endKeeper forgets all that the keeper knows.
func (p *place) endKeeper() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kept = nil
	p.held = nil
	p.filler = nil
	p.dumped = false
}

// Engine returns the host's engine, for a worker that asks what it can do.
func (h *Host) Engine() engine.Engine { return fakeKeeper{h.place("")} }
