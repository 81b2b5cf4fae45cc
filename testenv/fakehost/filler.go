package fakehost

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/filler"
	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/keeper"
)

// leaveOut writes the pagemaps of a lazy dump, without content. Shared memory keeps its content unless sharedToo is
// set.
func leaveOut(dir string, memory map[image.Space]map[uint64][]byte, sharedToo bool) error {
	id := uint32(0)
	for s, pages := range memory {
		id++
		w, err := image.NewPagemapWriter(dir, s, id)
		if err != nil {
			return err
		}
		for _, addr := range slices.Sorted(maps.Keys(pages)) {
			if s.Kind == image.Shmem && !sharedToo {
				err = w.Run(addr, image.PEPresent, pages[addr])
			} else {
				err = w.Hole(addr, image.PELazy, 1)
			}
			if err != nil {
				return err
			}
		}
		if err := w.Close(); err != nil {
			return err
		}
	}
	return nil
}

// OpenMemory has the step "memory".
func (k fakeKeeper) OpenMemory(engine.Tree) (track.Memory, error) {
	if err := k.step("memory"); err != nil {
		return nil, err
	}
	if s := k.copy().State(); s != Frozen {
		return nil, fmt.Errorf("the tree whose memory is read is %s", s)
	}
	return still{k.copy().Memory()}, nil
}

type still struct {
	pages map[image.Space]map[uint64][]byte
}

func (still) Close() error { return nil }

func (s still) Read(sp image.Space, addr uint64, buf []byte) error {
	for at := 0; at < len(buf); at += image.PageSize {
		page, ok := s.pages[sp][addr+uint64(at)]
		if !ok {
			return engine.ErrGone
		}
		copy(buf[at:], page)
	}
	return nil
}

// StartFiller has the step "fill". The fake's restore does the filling.
func (k fakeKeeper) StartFiller(_ context.Context, _, _ string, memory filler.Files, _ bool) (func(), error) {
	if err := k.step("fill"); err != nil {
		return nil, err
	}
	f := &modelFiller{memory: memory}
	for _, file := range []**os.File{&f.memory.Pages, &f.memory.Index, &f.memory.Spilled, &f.memory.Seals} { // duplicate them, as for a child process
		if *file == nil {
			continue
		}
		kept, err := osfile.Duplicate(*file)
		if err != nil {
			return nil, err
		}
		*file = kept
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.filler = f
	return f.letGo, nil
}

// modelFiller models the filler. It finishes when the step "filled" does, and stalls while "beat" fails.
type modelFiller struct {
	memory filler.Files

	mu    sync.Mutex
	begun bool
	state keeper.Filling
	err   error
}

// letGo ends a filler whose restore has not begun.
func (f *modelFiller) letGo() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.begun {
		f.end()
	}
}

func (f *modelFiller) end() {
	for _, file := range []*os.File{f.memory.Pages, f.memory.Index, f.memory.Spilled, f.memory.Seals} {
		file.Close() // harmless on nil
	}
}

func (k fakeKeeper) Filling() (keeper.Filling, error) {
	k.mu.Lock()
	f := k.filler
	k.mu.Unlock()
	if f == nil {
		return keeper.Filling{}, errs.New(errs.NotFound, "nobody fills")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state.Beats > 0 && k.host.world.fault(k.host.name+":beat") == nil {
		f.state.Beats++
	}
	return f.state, f.err
}

// serve fills a tree that has been restored, of which it has every page.
func (f *modelFiller) serve(p *place, c *Copy) error {
	f.mu.Lock()
	f.begun = true
	f.mu.Unlock()
	m, err := filler.OpenMemory(f.memory)
	if err != nil {
		f.end()
		return err
	}
	bytes := uint64(0)
	for _, pid := range []uint64{1, 7} { // as Run made them
		for r := range m.Runs(pid, 0, 1<<47) {
			data := r.Data
			if s := r.Sealed; s.Pages > 0 {
				data = make([]byte, s.Pages*image.PageSize)
				if err := s.In.Read(s.First, data); err != nil {
					return err
				}
			} else if data == nil {
				data = make([]byte, r.Zero*image.PageSize)
			}
			c.fill(image.Space{Kind: image.Process, ID: pid}, r.Addr, slices.Clone(data))
			bytes += uint64(len(data))
		}
	}
	f.say(keeper.Filling{All: bytes, Beats: 1}, nil)
	go func() {
		defer f.end()
		defer m.Close()
		if err := p.step("filled"); err != nil {
			f.say(keeper.Filling{All: bytes}, err)
			c.Kill(unix.SIGKILL)
			return
		}
		f.say(keeper.Filling{Done: bytes, All: bytes, Over: true}, nil)
	}()
	return nil
}

func (f *modelFiller) say(state keeper.Filling, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state, f.err = state, err
}

// fill puts pages where a restore has left them out.
func (c *Copy) fill(s image.Space, addr uint64, data []byte) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	for page := range slices.Chunk(data, image.PageSize) {
		c.memory[s][addr] = slices.Clone(page)
		addr += image.PageSize
	}
}
