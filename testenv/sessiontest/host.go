package sessiontest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/tree"
)

// Host implements tree.Host. It models the keepers and the kernel, so it survives a worker restart.
type Host struct {
	world *World
	name  string
	dir   string // of images

	mu     sync.Mutex
	places map[string]*place
}

// place is a workload's slot on a host: a local tree, acquired or not, or a reservation.
type place struct {
	host *Host
	name string

	mu        sync.Mutex
	tree      *Copy
	held      *hold
	filler    *modelFiller
	migration migration.ID
	role      migration.Role
	epoch     migration.Epoch
	accepted  bool
	files     map[string]string // received files
}

// Host creates a host. dir holds the images of incoming trees.
func (w *World) Host(name, dir string) *Host {
	return &Host{world: w, name: name, dir: dir, places: map[string]*place{}}
}

// Run starts a workload with a few pages of memory.
func (h *Host) Run(workload string, epoch migration.Epoch) *Copy {
	p := h.place(workload)
	c := h.world.born(workload, h.name, Running)
	c.Write(image.Space{Kind: image.Process, ID: 1}, 0x10000, 40)
	c.Write(image.Space{Kind: image.Process, ID: 7}, 0x20000, 5)
	c.Write(image.Space{Kind: image.Shmem, ID: 3}, 0, 3)
	p.tree, p.epoch = c, epoch
	return c
}

// Copy returns the workload's copy on this host, or nil if there never was one.
func (h *Host) Copy(workload string) *Copy { return h.place(workload).copy() }

// Files returns the files that arrived with the workload.
func (h *Host) Files(workload string) map[string]string {
	p := h.place(workload)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.files
}

// Epoch returns the workload's latest epoch on this host.
func (h *Host) Epoch(workload string) migration.Epoch {
	p := h.place(workload)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.epoch
}

// LoseHold kills the engine's process that holds the workload's tree, if one does.
func (h *Host) LoseHold(workload string) {
	p := h.place(workload)
	p.mu.Lock()
	held := p.held
	p.mu.Unlock()
	if held != nil {
		held.lose()
	}
}

// Thaw lets a workload's frozen tree run, as a person can through its cgroup.
func (h *Host) Thaw(workload string) { h.place(workload).copy().set(Running) }

// LoseKeeper kills a workload's keeper. Its hold is lost, and the tree is not affected.
func (h *Host) LoseKeeper(workload string) {
	h.LoseHold(workload)
	p := h.place(workload)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = nil
}

// Crash kills the workload's tree and keeper, as a host failure would.
func (h *Host) Crash(workload string) {
	h.LoseKeeper(workload)
	p := h.place(workload)
	if c := p.copy(); c != nil {
		c.Kill(9)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.migration = ""
}

// Busy reports whether a migration is using the workload's slot.
func (h *Host) Busy(workload string) bool {
	p := h.place(workload)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.migration != ""
}

func (h *Host) place(workload string) *place {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.places[workload]
	if p == nil {
		p = &place{host: h, name: workload, files: map[string]string{}}
		h.places[workload] = p
	}
	return p
}

func (p *place) step(name string) error { return p.host.world.step(p.host.name + ":" + name) }

func (p *place) copy() *Copy {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tree
}

func (p *place) put(c *Copy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tree = c
}

func (p *place) keep(h *hold) *hold {
	h.gone = make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = h
	return h
}

// Acquire implements tree.Host.
func (h *Host) Acquire(_ context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	p := h.place(name)
	if err := p.step("lend"); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.tree == nil:
		return nil, errs.New(errs.NotFound, "%s is not on %s", name, h.name)
	case epoch < p.epoch || p.migration != "" && p.migration != id && !p.accepted:
		return nil, errs.New(errs.Conflict, "%s is at %s and acquired by %q", name, p.epoch, p.migration)
	}
	p.migration, p.role, p.epoch, p.held, p.accepted = id, migration.Source, epoch, nil, false
	return sourceTree{p}, nil
}

// Reserve implements tree.Host.
func (h *Host) Reserve(_ context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, common *volumes.Common) (tree.Reservation, error) {
	if common != nil {
		return nil, tree.ErrNoCommonVolumes
	}
	p := h.place(inv.Spec.Name)
	if err := p.step("reserve"); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch < p.epoch || p.migration != "" && p.migration != id || p.tree != nil && p.tree.State() != Dead {
		return nil, errs.New(errs.Conflict, "%s has no place for %s", h.name, p.name)
	}
	p.migration, p.role, p.epoch, p.held, p.tree, p.accepted, p.filler = id, migration.Target, epoch, nil, nil, false, nil
	return reservation{p}, os.MkdirAll(reservation{p}.Images(), 0o700)
}

// Find implements tree.Host. Its step is named "find WORKLOAD".
func (h *Host) Find(_ context.Context, id migration.ID) (tree.SourceTree, tree.Reservation, error) {
	p, role := h.of(id)
	if p == nil {
		return nil, nil, errs.New(errs.NotFound, "%s has nothing of migration %s", h.name, id)
	}
	if err := p.step("find " + p.name); err != nil {
		return nil, nil, err
	}
	if role == migration.Source {
		return sourceTree{p}, nil, nil
	}
	return nil, reservation{p}, nil
}

// Parts implements tree.Host.
func (h *Host) Parts(context.Context) (all []tree.Part) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.places {
		p.mu.Lock()
		if p.migration != "" && !p.accepted {
			part := tree.Part{Migration: p.migration, Role: p.role, Epoch: p.epoch, Spec: workload.Spec{Name: p.name, Kind: workload.Run, Command: []string{"x"}}}
			if p.tree != nil && p.role == migration.Source {
				part.Frozen = p.tree.State() == Frozen || p.held != nil
			} else if p.tree != nil && p.tree.State() != Dead {
				part.Pid = p.tree.Pid
			}
			all = append(all, part)
		}
		p.mu.Unlock()
	}
	return all
}

// Vacate implements tree.Host.
func (h *Host) Vacate(context.Context, migration.ID) error { return h.world.step(h.name + ":vacate") }

// Resign implements tree.Host.
func (h *Host) Resign(context.Context, migration.ID) error { return h.world.step(h.name + ":resign") }

// of returns a migration's slot and role, or nil.
func (h *Host) of(id migration.ID) (*place, migration.Role) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.places {
		p.mu.Lock()
		mine, role := p.migration == id, p.role
		p.mu.Unlock()
		if mine {
			return p, role
		}
	}
	return nil, ""
}

type sourceTree struct{ *place }

func (l sourceTree) Tree() engine.Tree       { return engine.Tree{Pid: l.copy().Pid, Cgroup: "/" + l.name} }
func (l sourceTree) Engine() engine.Engine   { return model{l.place} }
func (l sourceTree) Options() engine.Options { return l.host.world.options() }
func (l sourceTree) Hold() engine.Hold       { return l.hold() }

func (p *place) hold() engine.Hold {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held == nil {
		return nil
	}
	return p.held
}

func (l sourceTree) Disarm(context.Context) error { return l.step("disarm") }

func (l sourceTree) Freeze(context.Context) error {
	if err := l.step("freeze"); err != nil {
		return err
	}
	if c := l.copy(); c.State() == Running {
		c.set(Frozen)
	}
	return nil
}

func (l sourceTree) Refreeze(context.Context) (thawed bool, err error) {
	c := l.copy()
	if c == nil {
		return false, nil
	}
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.state != Running {
		return false, nil
	}
	c.enter(Frozen)
	return true, nil
}

func (l sourceTree) Thaw(context.Context) error {
	if err := l.step("thaw"); err != nil {
		return err
	}
	if c := l.copy(); c.State() == Frozen {
		c.set(Running)
	}
	return nil
}

// Throttle implements tree.SourceProcess. It slows nothing down; a test that acts as the program reads Throttled.
func (l sourceTree) Throttle() (tree.Throttle, error) { return throttle(l), l.step("may-throttle") }

func (l sourceTree) Unthrottle(before string) error { return l.step("unthrottle-" + before) }

func (sourceTree) HoldChecks(context.Context) {}

type throttle struct{ *place }

func (throttle) Before() string { return "as-before" }
func (throttle) How() string    { return "words" }

func (t throttle) Set(percent int) error {
	if c := t.copy(); c.State() == Running {
		c.throttled(percent)
	}
	return t.step(fmt.Sprintf("throttle-%d", percent))
}

func (t throttle) End(context.Context) error {
	if c := t.copy(); c.State() == Frozen { // the end of a real one would have thawed it
		c.wrong("its throttle was ended while it was held")
	}
	t.copy().throttled(0)
	return t.step("throttle-end")
}

func (l sourceTree) Fence(context.Context) error {
	if err := l.step("fence"); err != nil {
		return err
	}
	l.copy().fence(true)
	return nil
}

func (l sourceTree) Unfence(context.Context) error {
	if err := l.step("unfence"); err != nil {
		return err
	}
	l.copy().fence(false)
	return nil
}

// Mirror implements tree.SourceFiles. It writes pass.When as a number, followed by a dot in the last pass.
func (l sourceTree) Mirror(_ context.Context, pass mirror.PassOptions, out io.Writer) (mirror.Found, error) {
	begun := time.Now()
	if err := l.step("carry"); err != nil {
		return mirror.Found{}, err
	}
	end := ""
	if pass.Last {
		end = "."
	}
	n, err := fmt.Fprintf(out, "%d%s", pass.When, end)
	return mirror.Found{Sent: int64(n), Longest: mirror.File{Path: "/data/heap", Took: time.Since(begun)}}, err
}

// ErrMounted simulates the tree mounting a tmpfs, if the step "tmpfs" fails with it.
var ErrMounted = errors.New("mounted")

// Tmpfs implements tree.SourceFiles.
func (l sourceTree) Tmpfs() (changed bool, err error) {
	if err = l.step("tmpfs"); errors.Is(err, ErrMounted) {
		return true, nil
	}
	return false, err
}

func (l sourceTree) Return(_ context.Context, epoch migration.Epoch) error {
	if err := l.step("return"); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.migration, l.epoch, l.held = "", max(l.epoch, epoch), nil
	return nil
}

func (l sourceTree) Leave(_ context.Context, final migration.FinalState) error {
	if err := l.step("leave"); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.migration, l.epoch, l.held = "", l.epoch+1, nil
	return nil
}

type reservation struct{ *place }

// Update implements tree.TargetFiles.
func (s reservation) Update(_ context.Context, in io.Reader) error {
	if err := s.step("receive"); err != nil {
		return err
	}
	b, err := io.ReadAll(in)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files["stdout"] += string(b)
	return err
}

// InMemory implements tree.TargetFiles.
func (s reservation) InMemory() int64 { return 0 }

func (s reservation) Cgroup() string             { return "/" + s.name }
func (s reservation) Engine() engine.Engine      { return model{s.place} }
func (s reservation) Options() engine.Options    { return engine.Options{} }
func (s reservation) Hold() engine.Hold          { return s.hold() }
func (s reservation) Inherit() map[string]string { return nil }
func (s reservation) Images() string             { return filepath.Join(s.host.dir, "images-"+s.name) }

func (s reservation) Sync(context.Context) error { return s.step("sync") }

func (s reservation) Accept(_ context.Context, pid int, epoch migration.Epoch, _ bool) error {
	if err := s.step("accept"); err != nil {
		return err
	}
	s.mu.Lock()
	c := s.tree
	s.epoch, s.accepted = epoch, true
	s.mu.Unlock()
	if c == nil || c.Pid != pid {
		return errors.New("no such process")
	}
	c.fence(false)
	return nil
}

func (s reservation) Alive() (bool, *int, int) {
	c := s.copy()
	if c == nil {
		return false, nil, 0
	}
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.world.faults[s.host.name+":status"] != nil { // its keeper does not answer
		return c.state != Dead, nil, 0
	}
	return c.state != Dead, new(int), c.killed
}

func (s reservation) Keep(context.Context) error { return s.step("keep") }

func (s reservation) Discard(context.Context) error {
	if err := s.step("discard"); err != nil {
		return err
	}
	if c := s.copy(); c != nil && c.State() != Dead {
		c.Kill(9)
	}
	s.mu.Lock()
	s.migration, s.held = "", nil
	s.mu.Unlock()
	return os.RemoveAll(s.Images())
}
