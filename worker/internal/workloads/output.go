package workloads

import (
	"context"
	"io"
	"time"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/output"
)

// Logs copies what a workload's command has written to w: the last lines of each stream or all of it, and with Follow
// what it writes from then on, until ctx is done or the tree has ended.
func (h *Host) Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	e, err := h.known(name)
	if err != nil {
		return err
	}
	h.mu.Lock()
	exit := e.exit
	h.mu.Unlock()
	if !h.record(e).Alive() {
		exit = nil
	}
	return output.Copy(ctx, name, h.store.Output(name), opts, exit, w)
}

// tendOutput periodically records and trims the output of running trees, until ctx ends.
func (h *Host) tendOutput(ctx context.Context) {
	tick := time.NewTicker(output.TendEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			for _, r := range h.store.All() {
				if name := r.Spec.Name; r.Spec.Traits().OwnOutput && r.State == workload.Running {
					h.entry(name).logs.Tend(h.store.Output(name), h.cfg.OutputLimit, now, h.log.With("workload", name))
				}
			}
		}
	}
}
