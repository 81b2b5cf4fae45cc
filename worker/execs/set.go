package execs

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Tree is a running tree.
type Tree struct {
	Name   string // of its workload
	Pid    int    // of its root
	Birth  uint64
	Cgroup string
	Env    []string // what it was started with, as far as its driver knows
}

// Set is the open commands of a host. The zero value is empty.
type Set struct {
	mu     sync.Mutex
	open   []*session
	blocks []*block
}

// block keeps commands out of a workload.
type block struct {
	name string
	why  error
}

// Open describes a command that has not ended.
type Open struct {
	By    string
	What  string // "psql", "a copy to /srv"
	Since time.Time
}

// Start starts a command in t's namespaces, and returns the stream for its client. ctx applies only to starting; the
// command is ended when life is done.
func (s *Set) Start(ctx, life context.Context, t Tree, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	one, err := prepare(ctx, t, req)
	if err != nil {
		return nil, err
	}
	if err := s.admit(one); err != nil {
		one.release()
		return nil, err
	}
	client, worker := net.Pipe()
	go one.serve(life, worker, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open = slices.DeleteFunc(s.open, func(other *session) bool { return other == one })
	})
	return client, nil
}

// admit starts a session's processes, unless commands are blocked for its workload.
func (s *Set) admit(one *session) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.blocks {
		if b.name == one.tree.Name {
			return b.why
		}
	}
	if err := one.start(); err != nil {
		return errs.New(errs.KindOf(err), "enter service %s: %w", one.tree.Name, err)
	}
	s.open = append(s.open, one)
	return nil
}

func (s *Set) of(name string) []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.open), func(one *session) bool { return one.tree.Name != name })
}

// List returns a workload's open commands, the oldest first.
func (s *Set) List(name string) (all []Open) {
	for _, one := range s.of(name) {
		all = append(all, one.Open)
	}
	return all
}

// Block ends a workload's commands, and refuses new ones until lift is called. Their clients are told why. When it
// returns without an error, none of their processes is left.
func (s *Set) Block(ctx context.Context, name string, why error) (lift func(), err error) {
	b := &block{name, why}
	s.mu.Lock()
	s.blocks = append(s.blocks, b)
	s.mu.Unlock()
	lift = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.blocks = slices.DeleteFunc(s.blocks, func(other *block) bool { return other == b })
	}
	if err := endAll(ctx, s.of(name), why); err != nil {
		lift()
		return nil, err
	}
	return lift, nil
}

// endAll ends sessions, and waits until their processes are gone.
func endAll(ctx context.Context, all []*session, why error) error {
	for _, one := range all {
		one.end(why)
	}
	ctx, cancel := context.WithTimeout(ctx, grace+killTime)
	defer cancel()
	for _, one := range all {
		select {
		case <-one.over:
		case <-ctx.Done():
			return errs.New(errs.Timeout, "%s, which %s has started in service %s, does not end", one.What, one.By, one.tree.Name).
				WithNext("see what holds its processes: cat %s/cgroup.procs", one.groups.command())
		}
	}
	return nil
}

// Kill ends a workload's commands at once, and does not wait.
func (s *Set) Kill(name string, why error) {
	for _, one := range s.of(name) {
		one.end(why)
		one.tell(killOrder)
	}
}

// Pause freezes a workload's commands until resume is called, so that they change no file while the tree is saved. The
// caller starts none meanwhile.
func (s *Set) Pause(ctx context.Context, name string) (resume func()) {
	all := s.of(name)
	if len(all) == 0 {
		return func() {}
	}
	freezing, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, one := range all {
		_ = one.groups.command().Freeze(freezing) // it has ended, or waits in the kernel and freezes when it comes back
	}
	return func() {
		for _, one := range all {
			_ = one.groups.command().Thaw(ctx) // it thaws even if ctx has ended
		}
	}
}
