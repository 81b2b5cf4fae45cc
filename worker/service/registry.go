package service

import (
	"context"
	"os"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/worker/resources"
)

// The code in registry*.go lists the workloads of a host. For each it has the lock that serialises changes, the stored record
// and the status. It also tracks the background tasks that end with the worker.
//
// In this package and its siblings, a function whose name ends in Locked needs the workload's lock. Start with Entry.

// retryEvery is the pause between the attempts of a background task that must succeed in the end.
const retryEvery = time.Second

// Registry holds an Entry for each workload that this worker has dealt with. It is safe for concurrent use.
type Registry struct {
	// Boot is the kernel's boot id. A record with another one describes a tree that a reboot has ended.
	Boot string

	here *resources.Host

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu  sync.Mutex // guards all
	all map[string]*Entry
}

// newRegistry returns the registry of the workloads whose records are in here.Store.
func newRegistry(here *resources.Host) *Registry {
	reg := &Registry{Boot: bootID(), here: here, all: map[string]*Entry{}}
	reg.ctx, reg.cancel = context.WithCancel(context.Background())
	return reg
}

// Go runs a task in the background. The task must return once Context has ended.
func (reg *Registry) Go(task func()) { reg.tasks.Go(task) }

// Context returns the context of the background tasks, which ends with Close.
func (reg *Registry) Context() context.Context { return reg.ctx }

// Close ends the background tasks, and waits for them.
func (reg *Registry) Close() {
	reg.cancel()
	reg.tasks.Wait()
}

// Entry returns the named workload's entry. If there is none, it creates one.
func (reg *Registry) Entry(name string) *Entry {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	e := reg.all[name]
	if e == nil {
		e = &Entry{Name: name, reg: reg, lock: make(chan struct{}, 1)}
		reg.all[name] = e
	}
	return e
}

// Listed returns the named workload's entry, or errs.NotFound if this host does not list it.
func (reg *Registry) Listed(name string) (*Entry, error) {
	if !reg.here.Store.Get(name).Listed() {
		return nil, errs.New(errs.NotFound, "service %s is not on this host", name).WithNext("list them with `drover list`")
	}
	return reg.Entry(name), nil
}

// bootID returns the kernel's boot id.
func bootID() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if len(b) < 36 {
		return ""
	}
	return string(b[:36])
}

// Has reports whether the host lists a workload, in whatever state.
func (reg *Registry) Has(name string) bool { return reg.here.Store.Get(name).Listed() }
