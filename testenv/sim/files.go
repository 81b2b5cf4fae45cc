package sim

import (
	"drover/internal/model/migration"
	"drover/internal/model/safety"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// disk is what a host's disk has in the place of the workload's volume. What setting aside does step by step,
// worker/files/volumes tests.
type disk struct {
	files bool // the workload's, all of them
	safe  bool // they have been written to the disk
	aside bool // files of the host's own are set aside for them

	changed bool // the tree that has come with them has written to them

	version int // of a service's files, 0 if it has none
}

// receives makes place for files that come.
func (d *disk) receives() { *d = disk{aside: true} }

// gives removes the workload's files and puts the host's own back.
func (d *disk) gives() { *d = disk{} }

// cut is a power cut: of files that were not written all that is left is their names.
func (d *disk) cut() {
	if d.files = d.files && d.safe; !d.files {
		d.version = 0
	}
}

// state is what a target says of its files once nobody flushes them any more.
func (d *disk) state() workerapi.FilesState {
	if d.files && d.safe {
		return workerapi.FilesFlushed
	}
	return workerapi.FilesIncomplete
}

// examine is the search for changes in the files of a tree that has ended. Shared ones cannot be examined.
func (h *host) examine(s *session) {
	s.Unchanged = h.mine(s) && !h.disk.changed && len(h.w.state.Workloads[name].Spec.Shared()) == 0
}

// unsynced says whether the files of a tree that was released, or killed after COMMIT, are still to be written.
func (h *host) unsynced(s *session) bool {
	flushes := s.Step == workerapi.StepReleased || s.Step == workerapi.StepFailed && s.Gone && s.Filling != nil
	return s.Role == migration.Target && flushes && h.mine(s) && h.disk.files && !h.disk.safe
}

// owns says whether the workload has a place on the host. Of a tree that has died with the host its migration's verdict
// says so.
func (h *host) owns() bool {
	p := &h.place
	m, moved := h.w.state.Migrations[p.id]
	final, _ := rules.Outcome(migration.Source, m.Options)
	switch {
	case p.state == gone, p.state == "":
		return false
	case p.state != exited || !moved:
		return true
	case p.role == migration.Target:
		return m.Verdict() == migration.Commit
	}
	return m.Verdict() != migration.Commit || final == migration.Stopped || m.KeepsSource()
}

func (ck *checker) disks() (all [3]safety.Disk) {
	for i, h := range ck.w.hosts {
		all[i] = safety.Disk{Host: h.name, Files: h.disk.files && h.disk.safe, Aside: h.disk.aside, Owns: h.owns()}
	}
	return all
}

// checkFiles holds what the disks have to the rule of every instant.
func (ck *checker) checkFiles() {
	d := ck.disks()
	for i, h := range ck.w.hosts {
		if h.burnt {
			return // it has taken its disk along
		}
		for _, s := range h.store.sides {
			d[i].Files = d[i].Files || s.point != nil && s.safe // a point has the files, too
		}
	}
	if err := safety.FilesKept(d[:]); err != nil {
		ck.breaks("%v", err)
	}
}
