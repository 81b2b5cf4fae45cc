package service

import (
	"context"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/attached"
	"drover/worker/files/local"
)

// Attached returns what looks after the start files and jobs of this host's workloads.
func (h *Host) Attached() *attached.Controller { return h.attached }

// withJobs searches for the jobs of a workload that has just been started or updated, and adds them to its status.
func (h *Host) withJobs(ctx context.Context, st workload.Status, err error) (workload.Status, error) {
	if err == nil {
		h.servers.Update()
		h.access.Update()
		watching, cancel := context.WithTimeout(ctx, watchWithin)
		defer cancel()
		h.local.Watch(watching, st.Spec)
		st.Notes = append(st.Notes, h.attached.Notes(ctx, st.Name)...)
		st.Jobs = h.attached.Jobs(st.Name)
	}
	return st, err
}

// handBack calls forget, which ends drover's care for a workload, and leaves its jobs and its clients to this host.
func (h *Host) handBack(ctx context.Context, name string, forget func() error) error {
	defer h.access.Update()
	return h.attached.HandBack(ctx, name, func() error { return h.servers.HandBack(name, forget) })
}

// watchWithin is how long an adoption waits for the first look at the host's files.
const watchWithin = 10 * time.Second

// Local returns the controller of the host's local files.
func (h *Host) Local() *local.Controller { return h.local }

// Start starts or adopts a workload, and finds its jobs.
func (h *Host) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	st, err := h.startOrAdopt(ctx, spec, epoch)
	return h.withJobs(ctx, st, err)
}

// Update gives a workload another spec, and finds its jobs again.
func (h *Host) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	st, err := h.update(ctx, spec, epoch, grace)
	return h.withJobs(ctx, st, err)
}

// Remove forgets a workload that has ended, or with force ends it first. Its jobs stay with this host.
func (h *Host) Remove(ctx context.Context, name string, force bool) error {
	return h.handBack(ctx, name, func() error { return h.remove(ctx, name, force) })
}

// Release leaves a running workload and its jobs to this host.
func (h *Host) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	return h.handBack(ctx, name, func() error { return h.release(ctx, name, epoch) })
}
