package api

import (
	"context"
	"net/http"

	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// specOnce asks for a list of workloads whose statuses do not repeat their specs. An older release ignores it.
const specOnce = "spec-once"

func (c client) Workloads(ctx context.Context) ([]Workload, error) {
	all, err := rpc.List[Workload](ctx, c.http, "/v1/workloads?"+specOnce)
	for i := range all {
		all[i].Status.Spec = all[i].Spec
	}
	return all, err
}

// Both leave a field of the type that they embed out of JSON.
type (
	briefWorkload struct {
		*Workload
		Status briefStatus `json:"status"`
	}
	briefStatus struct {
		*workload.Status
		Spec *struct{} `json:"spec,omitempty"`
	}
)

func serveWorkloads(mux *http.ServeMux, pattern string, c Coordinator) {
	rpc.HandleList(mux, pattern, func(r *http.Request) ([]any, error) {
		all, err := c.Workloads(r.Context())
		out, brief := make([]any, len(all)), r.URL.Query().Has(specOnce)
		for i := range all {
			if out[i] = &all[i]; brief {
				out[i] = briefWorkload{&all[i], briefStatus{Status: &all[i].Status}}
			}
		}
		return out, err
	})
}
