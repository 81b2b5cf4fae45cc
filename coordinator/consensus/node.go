package consensus

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"drover/coordinator/record"
	"drover/internal/durable"
	"drover/internal/errs"
)

// Config configures a Node.
type Config struct {
	Self     Peer
	Dir      string       // the log and the snapshots; made 0700
	Listener net.Listener // of the other coordinators' connections; the node closes it
	// Dial connects to another coordinator. It must verify the peer's identity.
	Dial func(ctx context.Context, p Peer) (net.Conn, error)
	Log  *slog.Logger
	// Heartbeat is how long a follower waits for its leader before it starts an election. The default of 500 ms
	// replaces a dead leader within 3 s, even if the first election has no winner.
	Heartbeat time.Duration
	// Key is the node's public key, as the record has those of members. With it, a joining node catches up first.
	Key string

	beforeWrite func() error // lets tests delay or fail the writes to the log's file
}

// Node is one coordinator's Raft node. It is safe for concurrent use.
type Node struct {
	self      Peer
	raft      *raft.Raft
	transport *transport
	store     *store
	log       *guardedLog
	fsm       *fsm
	lock      *os.File
	detours   *detours
	unapplied atomic.Pointer[logged] // see ReadLatest
	catchUp   *catchUp
	logger    *slog.Logger
	heartbeat time.Duration // see Config

	leadership chan bool
	changes    atomic.Int32 // calls of change that are under way
	handovers  atomic.Int32 // calls of handOver that are under way

	fresh atomic.Uint64 // the term in which a barrier has passed: the record holds all that earlier leaders acknowledged
}

const (
	keepSnapshots  = 2
	snapshotAfter  = 4096 // entries
	snapshotPoll   = 30 * time.Second
	cachedEntries  = 512
	streamTimeout  = 5 * time.Second
	enqueueTimeout = 2 * time.Second
	handOverWithin = time.Second // when a leader is closed
)

// Open verifies the node's directory and starts the node. If a file is damaged, the error names it. A new node takes
// part once a leader adds it or Found is called.
func Open(cfg Config) (*Node, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make the record's directory: %w", err)
	}
	lock, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	n, err := openNode(cfg)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	n.lock = lock
	return n, nil
}

// lockDir takes the directory for this process, until the file is closed.
func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if errors.Is(err, fs.ErrPermission) {
		return nil, errs.New(errs.Failed, "lock the record: %w", err).
			WithNext("another user has run a coordinator here. As root, give the directory to this one: chown -R %d %s",
				os.Getuid(), filepath.Dir(dir))
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "lock the record: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, errs.New(errs.Conflict, "the record in %s is in use: %w", dir, err).WithNext("see that no other coordinator uses this directory")
	}
	return f, nil
}

func openNode(cfg Config) (*Node, error) {
	snapshots, err := openSnapshots(cfg.Dir, newRaftLog(cfg.Log))
	if err != nil {
		return nil, errs.New(errs.Failed, "open the snapshots in %s: %w", cfg.Dir, err)
	}
	if err := verify(cfg.Dir, snapshots); err != nil {
		return nil, err
	}
	file := filepath.Join(cfg.Dir, logFile)
	if _, err := os.Stat(file); err == nil {
		if err := renew(file); err != nil {
			return nil, errs.New(errs.Failed, "write the log %s anew: %w", file, err).WithNext("see that the disk has room")
		}
	}
	store, err := openStore(file)
	if err != nil {
		return nil, errs.New(errs.Failed, "open the log %s: %w", file, err)
	}
	store.beforeWrite = cfg.beforeWrite
	if err := dropCoveredLog(store, snapshots); err != nil { // Refound or the installation of a snapshot was cut short
		return nil, errors.Join(errs.New(errs.Failed, "trim the log %s: %w", file, err), store.Close())
	}
	if err := durable.Write(begunMark(cfg.Dir), nil); err != nil {
		return nil, errors.Join(errs.New(errs.Failed, "note that a record was begun: %w", err), store.Close())
	}
	n := &Node{self: cfg.Self, store: store, fsm: newFSM(), catchUp: &catchUp{}, detours: &detours{byName: map[string]detour{}}}
	if l, err := replay(store, snapshots); err == nil && l.changed.Index > 0 { // Raft meets the same errors, and reports them
		n.unapplied.Store(&l)
	}
	if err := n.start(cfg, snapshots); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return n, nil
}

func (n *Node) start(cfg Config, snapshots raft.SnapshotStore) error {
	cache, err := raft.NewLogCache(cachedEntries, n.store)
	if err != nil {
		return err
	}
	config := raftConfig(cfg)
	n.heartbeat = config.HeartbeatTimeout
	if err := n.catchUp.begin(cfg, config, n.store, snapshots); err != nil {
		return err
	}
	dial := func(ctx context.Context, p Peer) (net.Conn, error) { return cfg.Dial(ctx, n.detours.follow(p)) }
	n.log, n.logger, n.leadership = &guardedLog{LogCache: cache, fsm: n.fsm}, cfg.Log, make(chan bool, 1)
	n.transport = newTransport(newStreams(cfg.Listener, dial), cfg)
	n.raft, err = raft.NewRaft(config, n.fsm, n.log, n.store, snapshots, n.transport)
	if err != nil {
		n.transport.Close()
		return errs.New(errs.Failed, "start consensus from %s: %w", cfg.Dir, err)
	}
	n.receive()
	n.transport.running.Go(n.watchLead)
	n.watchCatchUp(cfg.Key)
	return nil
}

func raftConfig(cfg Config) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(cfg.Self.Name)
	c.Logger = newRaftLog(cfg.Log)
	c.HeartbeatTimeout = cfg.Heartbeat
	if c.HeartbeatTimeout == 0 {
		c.HeartbeatTimeout = 500 * time.Millisecond
	}
	c.ElectionTimeout = c.HeartbeatTimeout
	c.LeaderLeaseTimeout = c.HeartbeatTimeout
	c.SnapshotThreshold = snapshotAfter
	c.SnapshotInterval = snapshotPoll
	c.NoLegacyTelemetry = true
	return c
}

// Close stops the node. A leader first makes a brief attempt to transfer its leadership.
func (n *Node) Close() error {
	if n.Leads() && len(n.voters()) > 1 {
		ctx, cancel := context.WithTimeout(context.Background(), handOverWithin)
		_ = n.handOver(ctx, func(string) bool { return true }) // nobody took it: the others elect one
		cancel()
	}
	n.catchUp.close()
	err := n.raft.Shutdown().Error()
	return errors.Join(err, n.transport.Close(), n.store.Close(), n.lock.Close())
}

// Found bootstraps a single-node cluster at a level, and writes the first command. It does nothing if the node already
// has a record.
func (n *Node) Found(ctx context.Context, level int, f record.Found) error {
	only := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.self.Name), Address: n.self.raft()}}}
	if err := n.endCatchUp(); err != nil {
		return err
	}
	if err := n.raft.BootstrapCluster(only).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return errs.New(errs.Failed, "found the cluster: %w", err)
	}
	for {
		if n.cluster() != "" {
			return nil
		}
		if err := n.begin(ctx, level, f); err == nil || errs.KindOf(err) == errs.Conflict {
			return nil
		} else if errs.KindOf(err) != errs.Unavailable {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.Changed():
		case <-time.After(100 * time.Millisecond): // until it has elected itself
		}
	}
}

// begin makes a new record's first entries. A record that only seems empty, because its log is yet to be applied, must keep
// its level: older coordinators may share it.
func (n *Node) begin(ctx context.Context, level int, f record.Found) error {
	if err := n.Fresh(ctx); err != nil || n.cluster() != "" {
		return err
	}
	if n.Level() < level {
		if _, err := n.Propose(ctx, "", record.Format{To: level}); err != nil && errs.KindOf(err) != errs.Conflict {
			return err
		}
	}
	_, err := n.Propose(ctx, "", f)
	return err
}

func (n *Node) cluster() (name string) {
	n.Read(func(s *record.State) { name = s.Cluster })
	return name
}

// Propose appends a change on behalf of by and returns its log index, or the error with which the record refused it.
//
// errs.Unavailable means that this node is not the leader or lost leadership meanwhile, in which case the change may
// still take effect. Changes are compare-and-set, so the caller can read the record and decide again.
func (n *Node) Propose(ctx context.Context, by string, change record.Change) (uint64, error) {
	c, err := record.NewCommand(rand.Text(), time.Now(), by, n.Level(), change)
	if err != nil {
		return 0, err
	}
	return n.ProposeCommand(ctx, c)
}

// Level returns the cluster's level. It only rises, and commands encoded for a lower one stay valid.
func (n *Node) Level() int { return int(n.fsm.level.Load()) }

// ProposeCommand is like Propose for an encoded command. A command proposed twice takes effect once.
func (n *Node) ProposeCommand(ctx context.Context, c record.Command) (uint64, error) {
	if err := n.Outdated(); err != nil {
		return 0, err
	}
	data, err := json.Marshal(c)
	if err != nil {
		return 0, errs.New(errs.Invalid, "encode %s: %w", c.Type, err)
	}
	var f raft.ApplyFuture
	if err := n.change(ctx, func() raft.Future { f = n.raft.Apply(data, enqueueTimeout); return f }); err != nil {
		return 0, n.notLeader(err)
	}
	if err, refused := f.Response().(error); refused {
		return 0, err
	}
	return f.Index(), nil
}

// Read calls f with this node's copy of the record, which may lag behind the leader's. f may retain values from the
// state's maps, but not the maps.
func (n *Node) Read(f func(*record.State)) {
	n.fsm.mu.RLock()
	defer n.fsm.mu.RUnlock()
	f(n.fsm.state)
}

// View returns a snapshot of this node's record.
func (n *Node) View() *record.State {
	n.fsm.mu.RLock()
	defer n.fsm.mu.RUnlock()
	return n.fsm.state.Clone()
}

// Outdated returns an error if the node must stop: the log contains a command from a newer release, or it is no longer
// what Raft takes it for.
func (n *Node) Outdated() error {
	n.fsm.mu.RLock()
	defer n.fsm.mu.RUnlock()
	return n.fsm.outdated
}

// Stopped returns a channel that is closed once Outdated returns an error.
func (n *Node) Stopped() <-chan struct{} { return n.fsm.stopped }

// Changed returns a channel that is closed at the record's next change.
func (n *Node) Changed() <-chan struct{} {
	n.fsm.mu.RLock()
	defer n.fsm.mu.RUnlock()
	return n.fsm.changed.Next()
}

// Leads reports whether this node thinks that it leads.
func (n *Node) Leads() bool { return n.raft.State() == raft.Leader && !n.hasResigned() }

func (n *Node) hasResigned() bool {
	term := n.transport.resigned.Load()
	return term != 0 && term == n.raft.CurrentTerm()
}

// Leader returns the leader that this node knows, or the zero Peer.
func (n *Node) Leader() Peer {
	if n.hasResigned() {
		return Peer{}
	}
	address, _ := n.raft.LeaderWithID()
	return knownLeader(n.raft.State(), address)
}

// knownLeader returns the leader, given this node's state and the leader's address according to Raft. It returns none
// for a candidate: if a leader's last heartbeat arrives just as it transfers the leadership, Raft keeps naming that
// leader, even after it has stopped, until another is elected.
func knownLeader(state raft.RaftState, address raft.ServerAddress) Peer {
	if state == raft.Candidate {
		return Peer{}
	}
	return peerOf(address)
}

// Leadership returns a channel that receives true when this node becomes leader and false when it steps down. It keeps
// only the latest value, so two trues in a row mean that leadership was lost in between.
func (n *Node) Leadership() <-chan bool { return n.leadership }

// LastContact returns when this node last heard from a leader, voted for a candidate, or gave up the lead.
func (n *Node) LastContact() time.Time { return n.raft.LastContact() }

// Generation returns the record's generation. It may be called within Read.
func (n *Node) Generation() uint64 { return n.fsm.generation.Load() }

// HasLog reports whether this node has any entry or snapshot.
func (n *Node) HasLog() bool { return n.raft.LastIndex() > 0 }

// Term returns the current term.
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// Applied returns the index of the last applied entry.
func (n *Node) Applied() uint64 { return n.raft.AppliedIndex() }

// notLeader converts a Raft error into one that callers can act on.
func (n *Node) notLeader(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, raft.ErrLeadershipLost):
		return errs.New(errs.Unavailable, "coordinator %s lost the lead before the others had answered", n.self.Name).WithNext("try again")
	}
	return errs.New(errs.Unavailable, "coordinator %s does not lead: %w", n.self.Name, err).WithNext("try again")
}

// awaitFuture waits for a future, but not longer than ctx. Raft ends every future itself once leadership is lost.
func awaitFuture(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
