package consensus

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"drover/coordinator/record"
	"drover/internal/durable"
	"drover/internal/errs"
)

// A node that joins receives the cluster's past first. An earlier member of its name may be the only voter there: the
// founder, or the survivor of a rebuild. It would elect itself, and lead on an old record beside the true leader. So it
// starts no election while it is catching up, that is, until its record includes its own joining.

const (
	catchUpFile = "joining"
	catchUpPoll = 50 * time.Millisecond
	// never is the election timeout of a node that is catching up.
	never = 10 * 365 * 24 * time.Hour
)

// catchUp is the state of a joining node until its record includes its own joining.
type catchUp struct {
	active atomic.Bool
	file   string
	after  raft.ReloadableConfig

	stop     context.CancelFunc
	watching sync.WaitGroup
}

// begin starts the catch-up of a node without a record, or continues one after a restart. It turns elections off in c.
func (v *catchUp) begin(cfg Config, c *raft.Config, store *store, snapshots raft.SnapshotStore) error {
	if cfg.Key == "" {
		return nil
	}
	v.file = filepath.Join(cfg.Dir, catchUpFile)
	has, err := raft.HasExistingState(store, store, snapshots)
	if err == nil && !has {
		err = durable.Write(v.file, nil)
	}
	if err != nil {
		return errs.New(errs.Failed, "note that this coordinator is joining: %w", err)
	}
	if _, err := os.Stat(v.file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	v.after = raft.ReloadableConfig{
		TrailingLogs: c.TrailingLogs, SnapshotInterval: c.SnapshotInterval, SnapshotThreshold: c.SnapshotThreshold,
		HeartbeatTimeout: c.HeartbeatTimeout, ElectionTimeout: c.ElectionTimeout,
	}
	c.HeartbeatTimeout, c.ElectionTimeout = never, never
	v.active.Store(true)
	return nil
}

func (v *catchUp) close() {
	if v.stop != nil {
		v.stop()
	}
	v.watching.Wait()
}

// forgetCatchUp removes the file that marks a catch-up from a node's directory.
func forgetCatchUp(dir string) error {
	if err := os.Remove(filepath.Join(dir, catchUpFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.Sync(dir)
}

// Novice reports whether the node is joining, so that its record may be from before other members came or went.
func (n *Node) Novice() bool { return n.catchUp.active.Load() }

// watchCatchUp ends the catch-up when the record has the node's joining.
func (n *Node) watchCatchUp(key string) {
	if !n.Novice() {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	n.catchUp.stop = stop
	n.catchUp.watching.Go(func() {
		tick := time.NewTicker(catchUpPoll)
		defer tick.Stop()
		for n.Novice() && (!n.hasJoined(key) || n.endCatchUp() != nil) {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
	})
}

// hasJoined reports whether the record's member of this name is this node. Founders, and members that an old release has
// let in, have no key there. It is safe to be taken for one of those where it cannot win an election alone.
func (n *Node) hasJoined(key string) bool {
	var m record.Member
	var in bool
	if n.Read(func(s *record.State) { m, in = s.Members[n.self.Name] }); !in || m.Key != "" {
		return in && m.Key == key
	}
	for _, s := range n.Servers() {
		if s.Voter && s.Name != n.self.Name {
			return true
		}
	}
	return false
}

func (n *Node) endCatchUp() error {
	v := n.catchUp
	if !v.active.Load() {
		return nil
	}
	if err := errors.Join(n.raft.ReloadConfig(v.after), forgetCatchUp(filepath.Dir(v.file))); err != nil {
		return errs.New(errs.Failed, "note that this coordinator is a member: %w", err)
	}
	v.active.Store(false)
	return nil
}
