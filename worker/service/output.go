package service

import (
	"context"
	"io"
	"time"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/output"
)

// Logs copies what a workload's command has written to w: the last lines of each stream or all of it, and with Follow
// what it writes from then on, until ctx is done or the tree has ended.
func (h *Host) Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	svc, err := h.listed(name)
	if err != nil {
		return err
	}
	exit := svc.exitChannel()
	r := svc.Record()
	if !r.Alive() {
		exit = nil
	}
	if !r.Spec.Traits().OwnOutput {
		log, err := h.driver(r.Spec).Inspector.Log(r)
		if err != nil {
			return err
		}
		return output.CopyForeign(ctx, log, opts, exit, w)
	}
	return output.Copy(ctx, name, h.here.Store.Output(name), opts, exit, w)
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
			for _, r := range h.here.Store.All() {
				if name := r.Spec.Name; r.Spec.Traits().OwnOutput && r.State == workload.Running {
					h.service(name).outputTender.Tend(h.here.Store.Output(name), h.cfg.OutputLimit, now, h.here.Log.With("workload", name))
				}
			}
		}
	}
}
