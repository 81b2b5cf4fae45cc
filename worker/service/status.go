package service

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"drover/internal/linux/freezer"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/files/programs"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// Workloads returns the status of every workload on this host, sorted by name.
func (h *Host) Workloads(context.Context) ([]workload.Status, error) {
	all := []workload.Status{}
	for _, r := range h.here.Store.All() {
		if !r.Listed() {
			continue
		}
		st := h.service(r.Spec.Name).fullStatus()
		st.Jobs = h.attached.Jobs(st.Name)
		all = append(all, st)
	}
	return all, nil
}

// Get returns the status of one workload.
func (h *Host) Get(_ context.Context, name string) (workload.Status, error) {
	svc, err := h.listed(name)
	if err != nil {
		return workload.Status{}, err
	}
	return svc.fullStatus(), nil
}

// fullStatus adds to Status what the firewall and the compose project say.
func (svc *Service) fullStatus() workload.Status {
	st := svc.Status()
	st.Closed = svc.host.access.Closed(svc.Name)
	svc.host.projects.Describe(st)
	return st
}

// TreeEpoch returns the [records.Record.TreeEpoch] of a workload.
func (h *Host) TreeEpoch(name string) migration.Epoch { return h.here.Store.Get(name).TreeEpoch() }

// Status combines the record with current data from /proc.
func (svc *Service) Status() workload.Status {
	r := svc.Record()
	svc.mu.Lock()
	trouble, troubleSince := svc.trouble, svc.troubleSince
	svc.mu.Unlock()
	s := workload.Status{
		Name: svc.Name, Spec: r.Spec, Epoch: r.Epoch, State: r.State, Migration: r.Migration, Exited: r.Exited, Signal: r.Signal,
		Started: cmp.Or(r.Began, r.Started),
	}
	unsaved := ""
	if _, is := svc.host.here.Store.Unsaved(svc.Name); is {
		unsaved = "its state cannot be saved in " + svc.host.here.Store.Dir() + ": see whether that disk is full"
	}
	s.Root = r.Place.Root
	if r.Kept != nil {
		s.KeptUntil = r.Kept.Until
	}
	if name := r.ProjectName(); name != "" {
		s.Project = &workload.Project{Name: name}
	}
	if r.State == workload.Exited && r.ExitKnown && r.Signal == 0 {
		s.ExitCode = &r.ExitCode
	}
	s.Pinned, s.Last, s.Trouble, s.TroubleSince = r.Service.Pinned, r.Last, trouble, troubleSince
	if !r.Alive() {
		s.Migration = ""
		s.Restartable = svc.mayStart(r)
		s.AsksToStart = r.Asks
		if r.End != nil {
			end := *r.End
			end.Armed, s.End = s.Restartable, &end
		}
		if !s.Restartable { // any trouble was that of the tree that has ended
			s.Trouble, s.TroubleSince = "", time.Time{}
		}
		s.Trouble = cmp.Or(s.Trouble, unsaved)
		return s
	}
	s.Trouble = cmp.Or(s.Trouble, unsaved, halfStopped(r))
	if _, ok := r.Spec.Routed(); ok && s.Trouble == "" && svc.host.here.Router != nil {
		s.Trouble = svc.host.here.Router.Trouble(svc.Name)
	}
	s.Pid = r.Pid
	s.Cgroup = r.Place.Cgroup
	if r.Spec.Traits().MayBeService {
		s.Unit = r.Service.Name
	}
	if r.State == workload.Stopped {
		s.KeepStopped = r.KeepStopped
	}
	s.OutputHeld = r.OutputHeld
	s.Filling = svc.filling.Load()
	s.Abandoned = r.IsAbandoned() && !isOnlyHeld(r)
	resident := int64(0)
	var pids []int
	var groups []cgroup.Group
	for _, t := range svc.host.driver(r.Spec).Inspector.Trees(r) {
		some, _ := cgroup.Group(t.Cgroup).Pids() // a tree without a cgroup has ended
		pids = append(pids, some...)
		groups = append(groups, cgroup.Group(t.Cgroup))
	}
	s.CPU = svc.cpu.Percent(groups, r.Started, time.Now())
	for _, pid := range pids {
		if p, err := proc.Stat(pid); err == nil {
			s.Processes++
			s.Threads += p.Threads
			resident += p.RSS
		}
	}
	m := svc.memory.Read(pids, resident, r.State == workload.Running || r.State == workload.Stopped)
	s.RSS = m.Distinct
	s.Apart = m.Apart
	s.Stale = svc.stale.Read(programsOf(r, pids), r.Started, r.State == workload.Running || r.State == workload.Stopped)
	if s.State != workload.Migrating && s.State != workload.HeldState && r.Role != "" {
		s.Migration = ""
	}
	return s
}

// Brief returns what is recorded of a workload, zero if it is not here. Unlike Get it reads nothing of the tree.
func (h *Host) Brief(name string) workload.Status {
	svc, err := h.listed(name)
	if err != nil {
		return workload.Status{}
	}
	filling := svc.filling.Load() // first: it is cleared after the tree's end is recorded
	r := svc.Record()
	again := r.Armed(h.boot) || r.IsSource() && r.Cold != nil // a rollback starts another tree, which needs the lease
	return workload.Status{
		Name: name, Spec: r.Spec, Epoch: r.Epoch, State: r.State, Cgroup: r.Place.Cgroup, Restartable: again,
		End: r.End, Filling: filling,
	}
}

// isOnlyHeld reports whether only its migration keeps a tree frozen, and no expired lease. A rollback would let it run
// briefly.
func isOnlyHeld(r records.Record) bool {
	group := cgroup.Group(r.Place.Cgroup)
	return (r.State == workload.HeldState || group.Frozen()) && !group.Empty() && !freezer.Lapsed(r.Place.Cgroup)
}

// halfStopped returns the Status.Trouble of a tree that still lives after it was told to stop, with its advice,
// or "". Only a person can tell whether it still serves.
func halfStopped(r records.Record) string {
	if !r.StopPending || r.State != workload.Running {
		return ""
	}
	return fmt.Sprintf("it was told to stop, and has not ended: it may refuse its clients → if it serves: "+
		"drover continue %s; if not, at the cost of what it has not saved: drover stop %[1]s --grace 10s && drover start %[1]s", r.Spec.Name)
}

func programsOf(r records.Record, pids []int) programs.Tree {
	return programs.Tree{Spec: r.Place.Rooted(r.Spec), Pid: r.Pid, Pids: pids, Began: r.Began}
}

// Stale returns, for each workload, the programs and libraries that it still runs although they were replaced on disk.
func (h *Host) Stale(context.Context) (map[string][]string, error) {
	all := map[string][]string{}
	for _, r := range h.here.Store.All() {
		if !r.Alive() || r.State == workload.Fenced || r.State == workload.Starting {
			continue
		}
		if files := h.service(r.Spec.Name).stale.Measure(programsOf(r, r.Pids()), r.Started); len(files) > 0 {
			all[r.Spec.Name] = files
		}
	}
	return all, nil
}
