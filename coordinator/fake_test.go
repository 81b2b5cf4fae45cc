package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/fleet"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// world is all hosts of a test and what must never happen on them.
type world struct {
	t       *testing.T
	mu      sync.Mutex
	hosts   map[string]*fakeWorker
	running map[string]string    // workload → the host on which its code runs
	died    map[string]string    // workload → the host on which a signal ended it
	started map[string]time.Time // workload → when its tree began; hosts report that if a test has made the map
	faults  []*fault
	twice   bool                              // every call is delivered twice
	history []string                          // verdicts and runs, in order
	stale   []string                          // workloads that map replaced files
	serve   func(*fakeWorker) workerapi.Calls // if set, it adds calls to each new host
	changed chan struct{}
	trust   pki.Trust // the cluster's, by which permits to send points are checked
}

// fault makes calls fail: before they act (the request was lost) or after (the reply was).
type fault struct {
	host, call string
	after      bool
	times      int
	err        error
	then       func() // called when it strikes, without any lock
}

func newWorld(t *testing.T) *world {
	return &world{t: t, hosts: map[string]*fakeWorker{}, running: map[string]string{}, died: map[string]string{}, changed: make(chan struct{})}
}

func (w *world) host(name string) *fakeWorker {
	h := &fakeWorker{
		Calls: workerapi.NewClient(&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "%w", rpc.ErrUnknownCall)}}),
		world: w, name: name, address: name + ":7202", boot: "boot-1-" + name,
		sessions: map[migration.ID]*fakeSession{}, trees: map[string]*fakeTree{}, copyFor: 200 * time.Millisecond, restoreFor: 30 * time.Millisecond,
		turn: make(chan struct{}, 1), spent: map[string]migration.Epoch{}, files: map[string]bool{}, output: map[string]int{},
		promises: lease.NewLedger(map[string]lease.Grant{}, time.Now()),
		points:   fakePoints{taking: map[string]*fakeTaking{}, kept: map[string][]workerapi.Point{}, keys: map[string]keyring.Secret{}},
	}
	w.hosts[name] = h
	return h
}

func (w *world) wake() {
	close(w.changed)
	w.changed = make(chan struct{})
}

// run says that a workload's code runs on a host from now on; that it runs on another one too is what drover must never do.
func (w *world) run(name, host string) {
	if on := w.running[name]; on != "" && on != host {
		w.t.Errorf("%s runs on %s and on %s", name, on, host)
	}
	w.running[name] = host
	if w.started != nil {
		w.started[name] = time.Now().UTC()
	}
	w.history = append(w.history, "run "+name+" on "+host)
}

func (w *world) halt(name, host string) {
	if w.running[name] == host {
		w.running[name] = ""
	}
}

func (w *world) runsOn(name string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running[name]
}

// fail adds a fault.
func (w *world) fail(f fault) *fault {
	if f.times == 0 {
		f.times = 1
	}
	if f.err == nil {
		f.err = errs.New(errs.Unavailable, "the wire broke at %s", f.call)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults = append(w.faults, &f)
	return &f
}

// strike is the error of the fault that hits this call, nil if none does.
func (w *world) strike(host, call string, after bool) error {
	w.mu.Lock()
	var hit *fault
	for _, f := range w.faults {
		if f.host == host && f.call == call && f.after == after && f.times > 0 {
			f.times--
			hit = f
			break
		}
	}
	w.mu.Unlock()
	if hit == nil {
		return nil
	}
	if hit.then != nil {
		hit.then()
	}
	return hit.err
}

// fakeTree is a workload on a host.
type fakeTree struct {
	spec  workload.Spec
	epoch migration.Epoch
	state workload.State
}

// fakeSession is one migration on one host.
type fakeSession struct {
	state  workerapi.SessionState
	req    workerapi.OpenRequest
	events []workerapi.Event
	frozen time.Time
}

// fakeWorker is a host whose trees are words. It keeps the worker's contract, and every call can be made to fail.
type fakeWorker struct {
	workerapi.Calls // refuses the calls that the fake lacks

	world      *world
	name       string
	address    string
	boot       string
	sessions   map[migration.ID]*fakeSession
	trees      map[string]*fakeTree
	findings   []workerapi.Finding            // of Judge
	against    map[string][]workerapi.Finding // of Judge, for single workloads; each takes judgeFor more
	found      []workerapi.FoundVolume        // for every tree
	carries    int64                          // bytes of volumes, of each tree
	objects    []workerapi.Finding            // of its look at each tree
	services   []workerapi.Service            // that are no workloads
	local      []workerapi.LocalItem          // before its decisions are applied
	decisions  workerapi.LocalDecisions
	examined   map[string][]workerapi.Finding // of its look at those, by the name that they would get
	judgeFor   time.Duration
	copyFor    time.Duration
	restoreFor time.Duration
	readFor    time.Duration              // the images of a checkpoint
	turn       chan struct{}              // held by who restores a tree
	files      map[string]bool            // by workload: its volumes' are on the disk
	spent      map[string]migration.Epoch // by workload: orders of older epochs are out of date
	failAt     workerapi.Step             // as a target: the session fails instead of reaching it
	noRestore  string                     // as a target: the workload whose live restore fails
	quiet      bool                       // sends no heartbeats
	protocol   int                        // 0 is protocol.Current
	copied     string                     // boot id of a copy of the host, which speaks too; "" if there is none
	bandwidth  int64                      // as the last heartbeat's answer said
	forget     []string                   // likewise
	directions workerapi.Directions       // the last that it got
	kept       []workerapi.Kept
	points     fakePoints
	drills     fakeDrills
	promises   *lease.Ledger
	output     map[string]int // by workload: how many lines of output its tree has written; see fake_logs_test.go
	free       int64          // bytes of memory; 0 is 6 GiB
	dead       bool           // its power is gone
	stop       func()
	calls      []string
}

var _ workerapi.Calls = (*fakeWorker)(nil)

// call runs f with the world locked, between the faults.
func call[T any](h *fakeWorker, name string, f func() (T, error)) (T, error) {
	var none T
	if err := h.world.strike(h.name, name, false); err != nil {
		return none, err
	}
	h.world.mu.Lock()
	h.calls = append(h.calls, name)
	out, err := f()
	if h.world.twice {
		out, err = f()
	}
	h.world.wake()
	h.world.mu.Unlock()
	if err != nil {
		return none, err
	}
	if err := h.world.strike(h.name, name, true); err != nil {
		return none, err
	}
	return out, nil
}

func (h *fakeWorker) facts() workerapi.HostFacts {
	f := workerapi.HostFacts{Name: h.name, Address: h.address, Boot: h.boot, CPUs: 2, MemoryTotal: 8 << 30, MemoryFree: 6 << 30, DiskFree: 1 << 40}
	f.Engine.Version, f.Kept, f.Points = "4.2.1", h.kept, h.keptPoints()
	f.PointsFull, f.Started = h.points.full, h.points.started
	if h.free > 0 {
		f.MemoryFree = h.free
	}
	for _, t := range h.trees {
		if t.state == workload.Running {
			f.MemoryFree -= h.points.memory
		}
	}
	f.Format = cmp.Or(h.protocol, protocol.Current)
	f.DecisionsSum, f.Undecided = h.decisions.Sum(), h.undecided()
	return f
}

func (h *fakeWorker) Host(context.Context) (workerapi.HostFacts, error) {
	return call(h, "Host", func() (workerapi.HostFacts, error) { return h.facts(), nil })
}

func (h *fakeWorker) statuses() []workload.Status {
	out := []workload.Status{}
	for name, t := range h.trees {
		st := workload.Status{Name: name, Spec: t.spec, Epoch: t.epoch, State: t.state, Started: h.world.started[name]}
		if taking := h.points.taking[name]; taking != nil {
			said := taking.said
			st.Points, st.OutputHeld = &said, taking.order.Hold != 0
		}
		out = append(out, st)
	}
	return out
}

func (h *fakeWorker) Workloads(context.Context) ([]workload.Status, error) {
	return call(h, "Workloads", func() ([]workload.Status, error) { return h.statuses(), nil })
}

func (h *fakeWorker) status(name string) workload.Status {
	t := h.trees[name]
	return workload.Status{Name: name, Spec: t.spec, Epoch: t.epoch, State: t.state, Started: h.world.started[name]}
}

func (h *fakeWorker) tree(name string) (*fakeTree, error) {
	t, ok := h.trees[name]
	if !ok {
		return nil, errs.New(errs.NotFound, "%s has no %s", h.name, name)
	}
	return t, nil
}

func (h *fakeWorker) Start(_ context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	return call(h, "Start", func() (workload.Status, error) {
		h.trees[spec.Name], h.files[spec.Name] = &fakeTree{spec, epoch, workload.Running}, true
		h.world.run(spec.Name, h.name)
		return h.status(spec.Name), nil
	})
}

func (h *fakeWorker) Stop(_ context.Context, name string, _ int, _ time.Duration) (workload.Status, error) {
	return call(h, "Stop", func() (workload.Status, error) {
		t, err := h.tree(name)
		if err != nil {
			return workload.Status{}, err
		}
		t.state = workload.Exited
		h.world.halt(name, h.name)
		return h.status(name), nil
	})
}

func (h *fakeWorker) Remove(_ context.Context, name string, force bool) error {
	_, err := call(h, "Remove", func() (int, error) {
		t, err := h.tree(name)
		if err != nil {
			return 0, err
		}
		if t.state != workload.Exited && !force {
			return 0, errs.New(errs.Conflict, "%s lives", name)
		}
		h.world.halt(name, h.name)
		delete(h.trees, name)
		return 0, nil
	})
	return err
}

func (h *fakeWorker) RemoveCopy(_ context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	_, err := call(h, "RemoveCopy", func() (int, error) {
		t, err := h.tree(name)
		if err != nil {
			return 0, err
		}
		if t.state != workload.Fenced && t.state != workload.Exited && t.epoch >= epoch || t.epoch > epoch {
			return 0, errs.New(errs.Conflict, "%s is no copy", name)
		}
		h.world.halt(name, h.name)
		delete(h.trees, name)
		if !keepFiles {
			delete(h.files, name)
		}
		return 0, nil
	})
	return err
}

func (h *fakeWorker) Continue(_ context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return call(h, "Continue", func() (workload.Status, error) {
		t, err := h.tree(name)
		if err != nil {
			return workload.Status{}, err
		}
		if t.state == workload.Exited || epoch < t.epoch {
			return workload.Status{}, errs.New(errs.Conflict, "%s is %s at epoch %d", name, t.state, t.epoch)
		}
		if t.state == workload.Fenced && epoch == t.epoch {
			return workload.Status{}, errs.New(errs.Refused, "%s lives elsewhere", name)
		}
		t.state, t.epoch = workload.Running, epoch
		h.world.run(name, h.name)
		return h.status(name), nil
	})
}

func (h *fakeWorker) Checkpoint(_ context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	return call(h, "Checkpoint", func() (workerapi.CheckpointReport, error) {
		t, err := h.tree(name)
		if err == nil && final == migration.Dead {
			t.state = workload.Exited
			h.world.halt(name, h.name)
		}
		if err == nil && final == migration.Stopped {
			t.state = workload.Stopped
		}
		return workerapi.CheckpointReport{Dir: dir, Final: final}, err
	})
}

// Restore has its turn after another one, as on a real host, and refuses to make a second tree.
func (h *fakeWorker) Restore(ctx context.Context, name, dir string, _ migration.FinalState, epoch migration.Epoch, key keyring.Secret) (workload.Status, error) {
	h.turn <- struct{}{}
	defer func() { <-h.turn }()
	time.Sleep(h.readFor) //nolint:forbidigo // reading the images takes time, in a bubble
	return call(h, "Restore", func() (workload.Status, error) {
		switch t := h.trees[name]; {
		case t != nil && epoch < t.epoch || epoch < h.spent[name]:
			return workload.Status{}, errs.New(errs.Conflict, "an order for %s at epoch %d is out of date", name, epoch)
		case t != nil && !fleet.Ended(t.state):
			return workload.Status{}, errs.New(errs.Conflict, "%s is on this host, %s", name, t.state)
		case dir == noImages, strings.HasPrefix(dir, "/points/") && !slices.ContainsFunc(h.points.kept[name], func(p workerapi.Point) bool { return p.Dir == dir }):
			return workload.Status{}, errs.New(errs.Refused, "%s is no checkpoint", dir)
		}
		if err := h.points.opens(dir, key); err != nil {
			return workload.Status{}, err
		}
		h.trees[name] = &fakeTree{workload.Spec{Name: name, Kind: workload.Run, Command: []string{"restored", dir}}, epoch, workload.Running}
		h.world.run(name, h.name)
		return h.status(name), nil
	})
}

// noImages is a directory that no fake worker can restore from.
const noImages = "/nothing"

func (h *fakeWorker) Withdraw(_ context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	h.turn <- struct{}{}
	defer func() { <-h.turn }()
	return call(h, "Withdraw", func() (workload.Status, error) {
		if t := h.trees[name]; t != nil && t.epoch == epoch {
			return h.status(name), nil
		}
		h.spent[name] = max(h.spent[name], epoch+1)
		return workload.Status{Name: name, Epoch: h.spent[name]}, nil
	})
}

func (h *fakeWorker) Inspect(_ context.Context, name string) (workerapi.Inventory, error) {
	return call(h, "Inspect", func() (workerapi.Inventory, error) {
		t, err := h.tree(name)
		if err != nil {
			return workerapi.Inventory{}, err
		}
		return workerapi.Inventory{Workload: name, Host: h.name, Spec: t.spec, Epoch: t.epoch, Engine: h.facts().Engine, Found: h.found, Dirty: h.carries, Findings: h.objects}, nil
	})
}

func (h *fakeWorker) Judge(_ context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	time.Sleep(h.judgeFor * time.Duration(1+len(h.against[inv.Workload]))) //nolint:forbidigo // a bubble's time
	return call(h, "Judge", func() ([]workerapi.Finding, error) { return slices.Concat(h.findings, h.against[inv.Workload]), nil })
}

func (h *fakeWorker) SetBandwidth(_ context.Context, id migration.ID, n int64) error {
	_, err := call(h, fmt.Sprintf("SetBandwidth %d", n), func() (int, error) {
		s, err := h.session(id)
		if err == nil {
			s.state.Progress.Bandwidth = n
			h.step(s, s.state.Step)
		}
		return 0, err
	})
	return err
}

func (h *fakeWorker) Session(_ context.Context, id migration.ID) (workerapi.SessionState, error) {
	return call(h, "Session", func() (workerapi.SessionState, error) {
		s, err := h.session(id)
		if err != nil {
			return workerapi.SessionState{}, err
		}
		return s.now(), nil
	})
}

func (h *fakeWorker) session(id migration.ID) (*fakeSession, error) {
	s, ok := h.sessions[id]
	if !ok {
		return nil, errs.New(errs.NotFound, "%s has no session of %s", h.name, id)
	}
	return s, nil
}

func (s *fakeSession) now() workerapi.SessionState {
	st := s.state
	if !s.frozen.IsZero() {
		st.FrozenAt, st.FrozenFor = s.frozen, time.Since(s.frozen)+time.Microsecond
	}
	return st
}

// step moves a session and tells who watches; the world is locked.
func (h *fakeWorker) step(s *fakeSession, to workerapi.Step) {
	s.state.Step = to
	s.events = append(s.events, workerapi.Event{Seq: uint64(len(s.events) + 1), Time: time.Now(), Host: h.name, State: s.now()})
	h.world.wake()
}

func (h *fakeWorker) Watch(ctx context.Context, id migration.ID, after uint64, f func(workerapi.Event) error) error {
	for {
		h.world.mu.Lock()
		s, err := h.session(id)
		if err != nil {
			h.world.mu.Unlock()
			return err
		}
		news := slices.Clone(s.events[min(int(after), len(s.events)):])
		over := s.state.Step == workerapi.StepDone || s.state.Step == workerapi.StepUndone
		changed := h.world.changed
		h.world.mu.Unlock()
		for _, e := range news {
			if err := f(e); err != nil {
				return err
			}
			after = e.Seq
		}
		if over {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
