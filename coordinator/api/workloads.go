package api

import (
	"context"
	"net/http"

	"drover/internal/model/workload"
	"drover/internal/rpc"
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

// Workloads gets a list in which each spec crosses the wire only once.
func (c client) Workloads(ctx context.Context) (all []Workload, err error) {
	err = rpc.List(ctx, c.http, table.Route("Workloads").Target("")+"?"+specOnce, &all)
	for i := range all {
		all[i].Status.Spec = all[i].Spec
	}
	return all, err
}

func serveWorkloads(c Calls, _ string, w http.ResponseWriter, r *http.Request) {
	if err := rpc.Read(w, r, &rpc.None{}); err != nil {
		rpc.WriteError(w, err)
		return
	}
	all, err := c.Workloads(r.Context())
	if !r.URL.Query().Has(specOnce) {
		rpc.ReplyList(w, all, err)
		return
	}
	brief := make([]briefWorkload, len(all))
	for i := range all {
		brief[i] = briefWorkload{&all[i], briefStatus{Status: &all[i].Status}}
	}
	rpc.ReplyList(w, brief, err)
}
