package criu

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/tasks"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/sqlite"
)

// databasesImage lists the SQLite databases that processes have open. A restore tells SQLite their new inodes.
const databasesImage = "drover-sqlite.img"

// database is an entry of databasesImage.
type database struct {
	Pid     int       `json:"pid"` // in the images
	FD      int       `json:"fd"`
	ID      sqlite.ID `json:"id"`
	Records []uint64  `json:"records,omitempty"` // see sqlite.Records
}

// openDatabases has a descriptor of each open database, by the pid on this host.
type openDatabases map[int]map[sqlite.ID]int

// note adds a descriptor if it is one of a database.
func (o openDatabases) note(d proc.Descriptor) {
	if id, is := sqlite.Opened(d); is {
		if o[d.Pid] == nil {
			o[d.Pid] = map[sqlite.ID]int{}
		}
		o[d.Pid][id] = d.FD
	}
}

// noteForks adds the databases of plain forks. Those of their parents must have been noted.
func (o openDatabases) noteForks(choice *tasks.Choice) {
	mayInherit := len(o) > 0
	for pid, all := range choice.Descriptors() {
		var likely []int
		for _, d := range all {
			if d.Parent >= 0 && mayInherit || d.File != nil && sqlite.OpensWith(int(d.File.Flags)|unix.O_CLOEXEC) {
				likely = append(likely, d.FD)
			}
		}
		if len(likely) == 0 {
			continue
		}
		for d := range proc.SomeDescriptors(pid, likely) {
			o.note(d)
		}
	}
}

// sqliteRecords has the results of sqlite.Find, by the pid on this host.
type sqliteRecords map[int]sqlite.Records

// findRecords looks for SQLite's records of the open databases, and remembers them for the tree's next dump.
func (e *Engine) findRecords(t engine.Tree, open openDatabases) (all []database, err error) {
	stored, _ := e.records.Load(t)
	earlier, _ := stored.(sqliteRecords)
	found := sqliteRecords{}
	for pid, fds := range open {
		records, failed := sqlite.Find(pid, slices.Collect(maps.Keys(fds)), earlier[pid])
		found[pid], err = records, errors.Join(err, failed)
		inner := proc.InnerPid(pid)
		for id, fd := range fds {
			all = append(all, database{inner, fd, id, records[id]})
		}
	}
	e.records.Store(t, found)
	return all, errs.WrapAs(errs.Failed, err, "dump pid %d: look for SQLite in its memory", t.Pid)
}

// findRecordsEarly searches a running tree, so that the freeze only has to confirm the result. Restore points follow
// each other closely enough to use the result of the last one.
func (d *dump) findRecordsEarly() {
	if _, known := d.engine.records.Load(d.tree); known && d.handover.Recurs {
		return
	}
	open := openDatabases{}
	for fd := range bpf.NotConnections(proc.Tree(d.tree.Pid, d.tree.Cgroup)...) {
		open.note(fd)
	}
	_, _ = d.engine.findRecords(d.tree, open) // the freeze searches again
}

// renumberDatabases gives SQLite in a held tree the present inodes of its databases. It may wait for the filler.
func renumberDatabases(ctx context.Context, root int, images string, all []database) error {
	if len(all) == 0 {
		return nil
	}
	dir, err := os.Open(images) // a restore that times out closes the descriptor in that path
	if err != nil {
		return errs.New(errs.Failed, "restore: tell SQLite the new inodes of its databases: %w", err)
	}
	done := make(chan error, 1)
	go func() {
		defer dir.Close()
		done <- renumber(root, osfile.Path(dir), all)
	}()
	select {
	case err := <-done:
		return errs.WrapAs(errs.Failed, err, "restore: tell SQLite the new inodes of its databases")
	case <-ctx.Done():
		return errs.New(errs.Timeout, "restore: tell SQLite the new inodes of its databases: %w", context.Cause(ctx))
	}
}

func renumber(root int, images string, all []database) error {
	pids, changes := pidsOf(root), map[int][]sqlite.Change{}
	for _, db := range all {
		var st unix.Stat_t
		pid := pids[db.Pid]
		if err := withCopy(pid, db.FD, func(fd int) error { return unix.Fstat(fd, &st) }); err != nil {
			return err
		}
		if to := (sqlite.ID{Device: st.Dev, Inode: st.Ino}); to != db.ID {
			changes[pid] = append(changes[pid], sqlite.Change{From: db.ID, To: to, Records: db.Records})
		}
	}
	for pid := range changes {
		var stacks []uint64
		for _, t := range stoppedThreads([]int{pid}) {
			sp, err := image.StackPointer(images, t.innerTid)
			if err != nil {
				return err
			}
			stacks = append(stacks, sp)
		}
		if err := sqlite.Apply(pid, changes[pid], stacks); err != nil {
			return err
		}
	}
	return nil
}
