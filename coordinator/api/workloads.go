package api

import (
	"context"
	"net/http"

	"drover/internal/model/workload"
	"drover/internal/rpc"
	"drover/internal/rpc/call"
)

// specOnce asks for a list of workloads whose statuses do not repeat their specs.
const specOnce = "spec-once"

// briefWorkload encodes a Workload without Status.Spec: the nil Spec of briefStatus hides the embedded one.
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

// listWorkloads is call.List for Calls.Workloads, except that each spec crosses the wire only once.
func listWorkloads(r call.Row[Calls]) func(context.Context, *http.Client) ([]Workload, error) {
	r.Add(func(mux *http.ServeMux, pattern string, c Calls) {
		rpc.HandleList(mux, pattern, func(req *http.Request) ([]any, error) {
			all, err := c.Workloads(req.Context())
			out, brief := make([]any, len(all)), req.URL.Query().Has(specOnce)
			for i := range all {
				if out[i] = &all[i]; brief {
					out[i] = briefWorkload{&all[i], briefStatus{Status: &all[i].Status}}
				}
			}
			return out, err
		})
	})
	return func(ctx context.Context, c *http.Client) ([]Workload, error) {
		all, err := rpc.List[Workload](ctx, c, r.Target("")+"?"+specOnce)
		for i := range all {
			all[i].Status.Spec = all[i].Spec
		}
		return all, err
	}
}
