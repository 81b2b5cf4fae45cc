package workloads

import (
	"context"

	workerapi "drover/worker/api"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
)

// configuration outlines the files that configure r's tree. It returns nil if that fails: no restore needs them.
func (h *Host) configuration(ctx context.Context, r records.Record) *workerapi.Configuration {
	if h.cfg.Configuration == nil {
		return nil
	}
	c, err := h.cfg.Configuration(ctx, r.Spec, r.Tree(), r.Service.Name)
	if err != nil {
		h.log.Info("a restore will not compare the workload's configuration", "workload", r.Spec.Name, "error", err)
		return nil
	}
	return c
}

// reconfigured returns notes on how this host's configuration differs from that of a restored tree.
func (h *Host) reconfigured(ctx context.Context, m snapshot.Manifest) []string {
	if h.cfg.Reconfigured == nil || m.Setup.Configuration == nil {
		return nil
	}
	notes, err := h.cfg.Reconfigured(ctx, m.Spec, m.Unit, m.Setup.Configuration)
	if err != nil {
		return []string{"its configuration was not compared with this host's: " + err.Error()}
	}
	return notes
}
