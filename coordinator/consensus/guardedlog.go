package consensus

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"drover/internal/errs"
)

// guardedLog stops the node if a write fails that Raft does not take back in its memory. Raft would use a configuration
// that is in no log, or count entries that it has deleted to make space for the new ones. It retries other writes.
type guardedLog struct {
	*raft.LogCache
	fsm       *fsm
	truncated atomic.Bool // the log's end was deleted, and nothing has been stored since
}

// DeleteRange implements raft.LogStore.
func (g *guardedLog) DeleteRange(first, last uint64) error {
	end, err := g.LastIndex()
	if err == nil {
		err = g.LogCache.DeleteRange(first, last)
	}
	if err == nil && last >= end {
		g.truncated.Store(true)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (g *guardedLog) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (g *guardedLog) StoreLogs(logs []*raft.Log) error {
	if g.fsm.hasStopped() {
		return raft.ErrRaftShutdown
	}
	err := g.LogCache.StoreLogs(logs)
	configures := slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type == raft.LogConfiguration })
	if truncated := g.truncated.Swap(false); err != nil && (truncated || configures) {
		g.fsm.stop(errs.New(errs.Failed, "write the record: %w", err).
			WithNext("see that the disk works and has room, then: systemctl restart drover-coordinator"))
	}
	return err
}
