package workloads

import (
	"context"

	"drover/internal/model/workload"
	"drover/worker/internal/workloads/attached"
)

// Attached returns what looks after the start files and jobs of this host's workloads.
func (h *Host) Attached() *attached.Controller { return h.attached }

// withJobs searches for the jobs of a workload that has just been started or updated, and adds them to its status.
func (h *Host) withJobs(ctx context.Context, st workload.Status, err error) (workload.Status, error) {
	if err == nil {
		st.Notes = append(st.Notes, h.attached.Notes(ctx, st.Name)...)
		st.Jobs = h.attached.Jobs(st.Name)
	}
	return st, err
}
