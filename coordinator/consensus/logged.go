package consensus

import (
	"errors"
	"strconv"

	"github.com/hashicorp/raft"

	"drover/coordinator/record"
)

// Position identifies an entry of the log.
type Position struct{ Term, Index uint64 }

// After reports whether a log that ends at p is more up to date than one that ends at q, by Raft's rule for votes.
func (p Position) After(q Position) bool {
	return p.Term > q.Term || p.Term == q.Term && p.Index > q.Index
}

// LogEnd returns the position of this node's last entry, which need not be committed.
func (n *Node) LogEnd() Position {
	stats := n.raft.Stats()
	last := func(of string) (p Position) {
		p.Term, _ = strconv.ParseUint(stats["last_"+of+"_term"], 10, 64)
		p.Index, _ = strconv.ParseUint(stats["last_"+of+"_index"], 10, 64)
		return p
	}
	log, snapshot := last("log"), last("snapshot")
	if snapshot.Index > log.Index {
		return snapshot
	}
	return log
}

// logged is what a node's directory holds, including entries that no majority has acknowledged.
type logged struct {
	state   *record.State
	changed Position // of the last command that changed state; zero if the snapshot has them all
	end     Position
	servers []Server
}

// replay applies the whole log to the newest snapshot.
func replay(store *store, snapshots raft.SnapshotStore) (l logged, err error) {
	f := newFSM()
	all, err := snapshots.List()
	if err != nil {
		return l, err
	}
	if len(all) > 0 {
		_, r, err := snapshots.Open(all[0].ID)
		if err == nil {
			err = f.Restore(r)
		}
		if err != nil {
			return l, err
		}
		l.end, l.servers = Position{all[0].Term, all[0].Index}, serversOf(all[0].Configuration)
	}
	last, err := store.LastIndex()
	for err == nil && l.end.Index < last {
		var entry raft.Log
		if err = store.GetLog(l.end.Index+1, &entry); err != nil {
			break
		}
		l.end = Position{entry.Term, entry.Index}
		switch entry.Type {
		case raft.LogCommand:
			if f.Apply(&entry); f.state.Index == entry.Index {
				l.changed = l.end
			}
		case raft.LogConfiguration:
			l.servers = serversOf(raft.DecodeConfiguration(entry.Data))
		}
	}
	l.state = f.state
	return l, errors.Join(err, f.outdated)
}

// ReadLatest is like Read, but after a start it shows what the log holds until Raft has applied that. Raft applies
// nothing beyond the snapshot before there is a leader. The last changes may yet be lost, so use it to recognise peers,
// and never to decide.
func (n *Node) ReadLatest(f func(*record.State)) {
	if l := n.unapplied.Load(); l != nil {
		var applied uint64
		n.Read(func(s *record.State) { applied = s.Index })
		var entry raft.Log
		if applied < l.changed.Index && n.store.GetLog(l.changed.Index, &entry) == nil && entry.Term == l.changed.Term {
			f(l.state)
			return
		}
		n.unapplied.Store(nil) // it was applied, or a leader has overwritten it
	}
	n.Read(f)
}
