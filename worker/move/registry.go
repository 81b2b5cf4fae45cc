package move

import (
	"context"
	"log/slog"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"drover/engine"
	"drover/engine/inject"
	"drover/engine/track"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/host/pace"
	"drover/worker/move/journal"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// endedKept is how many ended sessions are kept, so that a late retry still gets its answer.
const endedKept = 128

// Config is what a Registry needs of its host.
type Config struct {
	Host     string // this host's name
	Boot     string // its boot id, "" if it is not known
	Services *service.Host
	Journal  *journal.Journal
	// Attached is nil on a host that moves no start files and jobs.
	Attached Attached
	// SameClients fails if the firewall no longer does what an inventory says. It may be nil.
	SameClients func(context.Context, workerapi.Inventory) error
	// Dial opens a channel (link.ChannelPages, link.ChannelFiles) to another worker. permit is the transfer certificate
	// (OpenRequest.Permit), bound to t.
	Dial func(ctx context.Context, channel string, to workerapi.Peer, t pki.Transfer, permit string) (net.Conn, error)
	// Tracker makes the tracker of that name ("" chooses the best one) for a tree; dir is an empty directory in memory.
	Tracker func(ctx context.Context, name string, t engine.Tree) (track.Tracker, error)
	// Images is a directory in memory (tmpfs), 0700, for the images of sources.
	Images string
	// MemoryFree returns the bytes of memory available for trees. Reservations are not subtracted.
	MemoryFree func() (int64, error)
	// MemoryLimit caps the bytes reserved for incoming trees; 0 means all free memory.
	MemoryLimit int64
	Stores      Stores
	// CPU and Nice limit the CPU use of copying. nil means no limit, at the worker's own priority.
	CPU  *pace.CPU
	Nice *pace.Nice
	// StillFor overrides two stall timeouts: that of the filler, after which the running tree is killed so that the
	// source can resume (default 10 s), and that of sending a frozen tree, after which the cut-over is cancelled
	// (default 1 min).
	StillFor time.Duration
	// CRIUConnections leaves all connections of the trees that leave or arrive to CRIU. See package conns.
	CRIUConnections bool
	// CRIUTasks does the same for threads and processes. See package tasks.
	CRIUTasks bool
	Log       *slog.Logger
}

// connectionFeatures returns takesConnections if this host carries connections beside CRIU, and otherwise 0.
func (c Config) connectionFeatures() uint8 {
	if c.CRIUConnections || !inject.Supported {
		return 0
	}
	return takesConnections
}

// Registry holds the sessions of a host and answers the calls of workerapi.Calls that concern them.
type Registry struct {
	cfg   Config
	ctx   context.Context // the sessions' lifetime
	close context.CancelFunc

	opened    atomic.Uint64 // sessions opened since the start
	bandwidth bandwidth
	memory    *memoryAccount

	sets        barrier.Sets
	setRestores sync.RWMutex // see targetSet.takeTurn

	takingUp   sync.WaitGroup // goroutines that recover sessions
	background sync.WaitGroup // goroutines that fill the page cache, or remove the lock of a set

	mu       sync.Mutex
	sessions map[migration.ID]*session
	order    []migration.ID             // oldest first
	epochs   map[string]migration.Epoch // the newest seen of each workload
	rate     float64                    // last measured fill rate in bytes a second, or 0
}

// New returns an empty registry. Call Recover next.
func New(cfg Config) *Registry {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	r := &Registry{
		cfg:       cfg,
		bandwidth: bandwidth{of: map[migration.ID]*sending{}},
		sessions:  map[migration.ID]*session{}, epochs: map[string]migration.Epoch{},
		memory: newMemoryAccount(memoryConfig{Host: cfg.Host, Free: cfg.MemoryFree, Limit: cfg.MemoryLimit, Stores: cfg.Stores, Log: cfg.Log}),
	}
	r.ctx, r.close = context.WithCancel(context.Background())
	return r
}

// Close stops all work, waits for it and drops the page cache. Held trees stay held.
func (r *Registry) Close() {
	r.close()
	r.takingUp.Wait()
	for _, s := range r.all() {
		if s.ready(context.Background()) == nil { // an unrecovered session does no work
			<-s.worked
		}
	}
	r.background.Wait()
	r.memory.Close()
}

// Room returns the room available for incoming trees.
func (r *Registry) Room() (workload.Room, error) { return r.memory.Room() }

// Reserved returns the bytes of memory reserved for incoming trees.
func (r *Registry) Reserved() int64 { return r.memory.Reserved() }

// Kept lists the page cache's entries, sorted by workload.
func (r *Registry) Kept() []workerapi.Kept { return r.memory.Cached() }

// Forget drops the cached pages of workloads that were removed or now run here.
func (r *Registry) Forget(workloads ...string) { r.memory.Forget(workloads...) }

// Open opens a session, or returns the migration's existing one.
func (r *Registry) Open(ctx context.Context, req workerapi.OpenRequest) (workerapi.SessionState, error) {
	if err := check(r.cfg.Host, req); err != nil {
		return workerapi.SessionState{}, err
	}
	s, isNew, err := r.enter(req)
	if err != nil {
		return workerapi.SessionState{}, err
	}
	if !isNew {
		if err := s.ready(ctx); err != nil {
			return workerapi.SessionState{}, err
		}
		s, err = r.find(req.Migration) // opening it may have failed meanwhile
		if err != nil {
			return workerapi.SessionState{}, errs.New(errs.Unavailable, "migration %s could not be opened on %s just now", req.Migration, r.cfg.Host)
		}
		s.noteContact()
		return s.state(), nil
	}
	defer close(s.opened)
	if r.opened.Add(1)%endedKept == 0 {
		if err := r.compact(); err != nil {
			r.cfg.Log.Warn("cannot compact the journal", "error", err)
		}
	}
	if err := r.begin(ctx, s); err != nil {
		r.forget(s.req.Migration)
		close(s.worked)
		return workerapi.SessionState{}, errs.New(errs.KindOf(err), "open migration %s of %s on %s: %w", req.Migration, req.Spec.Name, r.cfg.Host, err)
	}
	return s.state(), nil
}

// begin prepares a new session and starts its work. It cleans up after an error.
func (r *Registry) begin(ctx context.Context, s *session) error {
	if s.req.Role == migration.Source {
		newSource(s)
		if limit := s.req.HostLimit; limit != nil {
			r.LimitHost(*limit)
		}
	} else {
		newTarget(s)
	}
	if _, err := s.run(ctx, rules.Opening(s.req.Role)); err != nil {
		return err
	}
	s.start(r.ctx)
	return nil
}

// forJournal strips the fields that only opening needs. An inventory can be megabytes.
func forJournal(req workerapi.OpenRequest) workerapi.OpenRequest {
	req.Inventory = workerapi.Inventory{}
	req.Past = nil
	req.HostLimit = nil
	return req
}

func check(host string, req workerapi.OpenRequest) error {
	if err := req.Migration.Valid(); err != nil {
		return err
	}
	if err := req.Spec.ValidateStored(); err != nil {
		return err
	}
	if err := req.Options.Check(); err != nil {
		return err
	}
	mine := req.Source
	switch req.Role {
	case migration.Source:
	case migration.Target:
		mine = req.Target
	default:
		return errs.New(errs.Invalid, "migration %s: role %q is neither source nor target", req.Migration, string(req.Role))
	}
	if _, err := rules.Outcome(req.Role, req.Options); err != nil {
		return err
	}
	switch {
	case mine.Host != host:
		return errs.New(errs.Invalid, "migration %s: the request is for %q as %s, this is %s", req.Migration, mine.Host, req.Role, host)
	case req.Source.Host == req.Target.Host:
		return errs.New(errs.Invalid, "migration %s: source and target are both %s", req.Migration, host)
	case req.HostLimit != nil && *req.HostLimit < 0:
		return errs.New(errs.Invalid, "migration %s: a limit of %d bytes a second for %s is not possible", req.Migration, *req.HostLimit, req.Source.Host)
	case req.Epoch == 0:
		return errs.New(errs.Invalid, "migration %s has no epoch", req.Migration)
	}
	return nil
}

// enter returns the migration's session, registering a new one if there is none.
func (r *Registry) enter(req workerapi.OpenRequest) (s *session, isNew bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.sessions[req.Migration]; s != nil {
		if s.req.Role != req.Role || s.req.Epoch != req.Epoch {
			return nil, false, errs.New(errs.Conflict, "migration %s is open on %s as %s at %s, not as %s at %s",
				req.Migration, r.cfg.Host, s.req.Role, s.req.Epoch, req.Role, req.Epoch)
		}
		return s, false, nil
	}
	var busy migration.ID
	for id, other := range r.sessions {
		if other.req.Spec.Name == req.Spec.Name && !other.over() {
			busy = id
		}
	}
	if err := rules.MayOpen(req, r.cfg.Boot, r.epochs[req.Spec.Name], busy); err != nil {
		return nil, false, errs.Wrap(err, "%s", r.cfg.Host)
	}
	s = newSession(r, req)
	r.addLocked(s)
	return s, true, nil
}

// addLocked registers a session and evicts the oldest ended ones beyond endedKept.
func (r *Registry) addLocked(s *session) {
	r.sessions[s.req.Migration] = s
	r.order = append(r.order, s.req.Migration)
	r.epochs[s.req.Spec.Name] = max(r.epochs[s.req.Spec.Name], s.req.Epoch)
	over := 0
	for i := len(r.order) - 1; i >= 0; i-- {
		id := r.order[i]
		if !r.sessions[id].over() {
			continue
		}
		over++
		if over > endedKept {
			delete(r.sessions, id)
			r.order = slices.Delete(r.order, i, i+1)
		}
	}
}

func (r *Registry) forget(id migration.ID) {
	r.memory.Release(id)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.sessions, id)
	r.order = slices.DeleteFunc(r.order, func(o migration.ID) bool { return o == id })
}

func (r *Registry) find(id migration.ID) (*session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.sessions[id]; s != nil {
		return s, nil
	}
	return nil, errs.New(errs.NotFound, "%s has no session of migration %s", r.cfg.Host, id)
}

// findForCall finds a session for a coordinator's call, waits until it is ready and notes the contact.
func (r *Registry) findForCall(ctx context.Context, id migration.ID) (*session, error) {
	s, err := r.find(id)
	if err != nil {
		return nil, err
	}
	if err := s.ready(ctx); err != nil {
		return nil, err
	}
	if s, err = r.find(id); err == nil {
		s.noteContact()
	}
	return s, err
}

func (r *Registry) all() []*session {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]*session, 0, len(r.order))
	for _, id := range r.order {
		all = append(all, r.sessions[id])
	}
	return all
}

func (s *session) over() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history.state.Ended()
}

// freeMemoryIfIdle returns unused heap to the kernel if no session is active. The Go runtime would keep it from the
// trees for minutes.
func (r *Registry) freeMemoryIfIdle() {
	if !slices.ContainsFunc(r.all(), func(s *session) bool { return !s.over() }) {
		go debug.FreeOSMemory()
	}
}

func (r *Registry) noteEpoch(workload string, e migration.Epoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.epochs[workload] = max(r.epochs[workload], e)
}
