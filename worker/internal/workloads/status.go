package workloads

import (
	"cmp"
	"context"
	"time"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/tree/cgroup"
)

// Workloads returns the status of every workload on this host, sorted by name.
func (h *Host) Workloads(context.Context) ([]workload.Status, error) {
	all := []workload.Status{}
	for _, r := range h.store.All() {
		if r.Listed() {
			all = append(all, h.status(h.entry(r.Spec.Name)))
		}
	}
	return all, nil
}

// Get returns the status of one workload.
func (h *Host) Get(_ context.Context, name string) (workload.Status, error) {
	e, err := h.known(name)
	if err != nil {
		return workload.Status{}, err
	}
	return h.status(e), nil
}

// status combines the record with current data from /proc.
func (h *Host) status(e *entry) workload.Status {
	r := h.record(e)
	h.mu.Lock()
	trouble, ailing := e.trouble, e.troubleSince
	h.mu.Unlock()
	s := workload.Status{
		Name: e.name, Spec: r.Spec, Epoch: r.Epoch, State: r.State, Migration: r.Migration, Exited: r.Exited, Signal: r.Signal,
		Started: cmp.Or(r.Began, r.Started),
	}
	unsaved := ""
	if _, is := h.store.Unsaved(e.name); is {
		unsaved = "its state cannot be saved in " + h.store.Dir() + ": see whether that disk is full"
	}
	s.Root = r.Place.Root
	if r.State == workload.Exited && r.ExitKnown && r.Signal == 0 {
		s.ExitCode = &r.ExitCode
	}
	s.Pinned, s.Last, s.Trouble, s.TroubleSince = r.Service.Pinned, r.Last, trouble, ailing
	if !r.Alive() {
		if s.Migration, s.Restartable, s.AsksToStart = "", h.mayStart(r), r.Asks; r.End != nil {
			end := *r.End
			end.Armed, s.End = s.Restartable, &end
		}
		if !s.Restartable { // what is left is of the tree
			s.Trouble, s.TroubleSince = "", time.Time{}
		}
		s.Trouble = cmp.Or(s.Trouble, unsaved)
		return s
	}
	s.Trouble = cmp.Or(s.Trouble, unsaved, halfStopped(r))
	if _, ok := r.Spec.Routed(); ok && s.Trouble == "" && h.here.Router != nil {
		s.Trouble = h.here.Router.Trouble(e.name)
	}
	s.Pid, s.Cgroup = r.Pid, r.Place.Cgroup
	if r.State == workload.Stopped {
		s.KeepStopped = r.KeepStopped
	}
	s.OutputHeld, s.Filling = r.OutputHeld, e.filling.Load()
	s.Abandoned = r.IsAbandoned() && !isOnlyHeld(r)
	resident := int64(0)
	var pids []int
	var groups []cgroup.Group
	for _, t := range drivers.For(r.Spec).Inspector.Trees(r) {
		some, _ := cgroup.Group(t.Cgroup).Pids() // a tree without a cgroup has ended
		pids, groups = append(pids, some...), append(groups, cgroup.Group(t.Cgroup))
	}
	s.CPU = e.cpu.Percent(groups, r.Started, time.Now())
	for _, pid := range pids {
		if p, err := proc.Stat(pid); err == nil {
			s.Processes++
			s.Threads += p.Threads
			resident += p.RSS
		}
	}
	m := e.memory.Read(pids, resident, r.State == workload.Running || r.State == workload.Stopped)
	s.RSS, s.Apart = m.Distinct, m.Apart
	s.Stale = e.stale.Read(programsOf(r, pids), r.Started, r.State == workload.Running || r.State == workload.Stopped)
	if s.State != workload.Migrating && s.State != workload.HeldState && r.Role != "" {
		s.Migration = ""
	}
	return s
}
