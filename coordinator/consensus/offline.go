package consensus

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"drover/coordinator/record"
	"drover/internal/durable"
	"drover/internal/errs"
)

// Offline is the directory of a stopped node. No node can start from it until Close.
type Offline struct {
	// State has all entries of the log, also those that no majority has acknowledged.
	State *record.State
	// Index and Term are those of the last entry.
	Index, Term uint64

	lock      *os.File
	store     *store
	snapshots *snapshots
	logged    *logged
}

// OpenOffline reads the record in a node's directory.
func OpenOffline(dir string, log *slog.Logger) (o *Offline, err error) {
	file := filepath.Join(dir, logFile)
	if _, err := os.Stat(file); err != nil {
		return nil, errs.New(errs.NotFound, "there is no record in %s: %w", dir, err)
	}
	o = &Offline{}
	if o.lock, err = lockDir(dir); errs.KindOf(err) == errs.Conflict {
		return nil, errs.New(errs.Conflict, "%w", err).WithNext("stop this coordinator: systemctl stop drover-coordinator")
	} else if err != nil {
		return nil, err
	}
	if o.snapshots, err = openSnapshots(dir, newRaftLog(log)); err == nil {
		err = verify(dir, o.snapshots)
	}
	if err == nil {
		o.store, err = openStore(file)
	}
	if err != nil {
		return nil, errors.Join(err, o.lock.Close())
	}
	var l logged
	if err = dropCoveredLog(o.store, o.snapshots); err == nil {
		l, err = replay(o.store, o.snapshots)
	}
	if err != nil {
		return nil, errors.Join(errs.New(errs.Failed, "read the record in %s: %w", dir, err), o.Close())
	}
	o.State, o.Index, o.Term, o.logged = l.state, l.end.Index, l.end.Term, &l
	return o, nil
}

// Servers returns the members in the last configuration.
func (o *Offline) Servers() []Server { return o.logged.servers }

// Close releases the directory.
func (o *Offline) Close() error { return errors.Join(o.store.Close(), o.lock.Close()) }

// Refound stores State as the record of a cluster whose only member is self. State.Index must be greater than Index.
// Writing the snapshot is the commit point: after a crash the directory has either the old cluster or the new one.
func (o *Offline) Refound(self Peer) error {
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(self.Name), Address: self.raft()}}}
	_, addresses := raft.NewInmemTransport("") // only encodes them
	sink, err := o.snapshots.Create(raft.SnapshotVersionMax, o.State.Index, o.Term, alone, o.State.Index, addresses)
	if err == nil {
		err = snapshot{o.State}.Persist(sink)
	}
	if err == nil {
		err = errors.Join(dropCoveredLog(o.store, o.snapshots), forgetCatchUp(filepath.Dir(o.snapshots.dir)))
	}
	if err != nil {
		return errs.New(errs.Failed, "write the rebuilt record: %w", err).WithNext("repeat the command")
	}
	return nil
}

// dropCoveredLog empties a log that does not continue the newest snapshot: it ends before it, or has another entry at
// the snapshot's index.
func dropCoveredLog(store *store, snapshots *snapshots) error {
	all, err := snapshots.List()
	first, err1 := store.FirstIndex()
	last, err2 := store.LastIndex()
	if err := errors.Join(err, err1, err2); err != nil || len(all) == 0 || last == 0 || first > all[0].Index {
		return err
	}
	if last >= all[0].Index {
		var entry raft.Log
		if err := store.GetLog(all[0].Index, &entry); err != nil || entry.Term == all[0].Term {
			return err
		}
	}
	return store.DeleteRange(first, last)
}

// Create writes s to a new directory, as the record of a cluster whose only member is self. After a crash the directory
// is complete or missing.
func Create(dir string, s *record.State, self Peer, log *slog.Logger) (err error) {
	draft := dir + ".new"
	defer os.RemoveAll(draft)
	o := &Offline{State: s, Term: 1}
	if err = errors.Join(os.RemoveAll(draft), os.MkdirAll(draft, 0o700)); err == nil {
		o.snapshots, err = openSnapshots(draft, newRaftLog(log))
	}
	if err == nil {
		o.store, err = openStore(filepath.Join(draft, logFile))
	}
	if err == nil {
		err = errors.Join(o.Refound(self), o.store.Close())
	}
	if err == nil {
		err = errors.Join(os.Rename(draft, dir), durable.Sync(filepath.Dir(dir)))
	}
	return errs.WrapAs(errs.Failed, err, "write the record to %s", dir)
}
