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
// is a novice, which starts no election, until the record has come to its own joining.

const (
	noviceFile = "joining"
	noviceLook = 50 * time.Millisecond
	// never is a novice's patience with a silent leader.
	never = 10 * 365 * 24 * time.Hour
)

// novitiate is the time in which a node is a novice.
type novitiate struct {
	lasts atomic.Bool
	file  string
	after raft.ReloadableConfig

	stop     context.CancelFunc
	watching sync.WaitGroup
}

// begin makes a node without a record a novice, and keeps one so over a restart. It changes c to that end.
func (v *novitiate) begin(cfg Config, c *raft.Config, store *store, snapshots raft.SnapshotStore) error {
	if cfg.Key == "" {
		return nil
	}
	v.file = filepath.Join(cfg.Dir, noviceFile)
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
	v.lasts.Store(true)
	return nil
}

func (v *novitiate) close() {
	if v.stop != nil {
		v.stop()
	}
	v.watching.Wait()
}

// forgetNovitiate removes the mark of a novice from a node's directory.
func forgetNovitiate(dir string) error {
	if err := os.Remove(filepath.Join(dir, noviceFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.Sync(dir)
}

// Novice reports whether the node is joining, so that its record may be from before other members came or went.
func (n *Node) Novice() bool { return n.novitiate.lasts.Load() }

// watchNovice ends the novitiate when the record has the node's joining.
func (n *Node) watchNovice(key string) {
	if !n.Novice() {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	n.novitiate.stop = stop
	n.novitiate.watching.Go(func() {
		tick := time.NewTicker(noviceLook)
		defer tick.Stop()
		for n.Novice() && (!n.hasJoined(key) || n.endNovitiate() != nil) {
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

func (n *Node) endNovitiate() error {
	v := n.novitiate
	if !v.lasts.Load() {
		return nil
	}
	if err := errors.Join(n.raft.ReloadConfig(v.after), forgetNovitiate(filepath.Dir(v.file))); err != nil {
		return errs.New(errs.Failed, "note that this coordinator is a member: %w", err)
	}
	v.lasts.Store(false)
	return nil
}
