package viewstest

import (
	"context"
	"fmt"
	"io"
	"net/netip"

	"drover/coordinator/api"
	"drover/internal/model/routes"
	workerapi "drover/worker/api"
)

// Logs implements api.Coordinator.
func (f *Fleet) Logs(_ context.Context, _ string, o workerapi.LogOptions, w io.Writer) (err error) {
	for i := range o.Tail {
		_, err = fmt.Fprintf(w, "\x1b[32mLOG\x1b[0m checkpoint %d complete %s\n", i, f.text)
	}
	return err
}

// Doctor implements api.Coordinator. It refuses node-3.
func (f *Fleet) Doctor(_ context.Context, name, to string) (api.DoctorReport, error) {
	r := api.DoctorReport{Workload: name, Source: "node-1", Target: "node-2", Verdict: workerapi.Go, Findings: []workerapi.Finding{
		{Check: "cpu", Host: "node-1", Verdict: workerapi.Go, Detail: "both hosts have the same features"},
		{Check: "users", Host: "node-1", Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: "user 104 has another name", Mend: "make the names the same"},
	}}
	if to == "node-3" {
		r.Target, r.Verdict = to, workerapi.NoGo
		r.Findings = append(r.Findings, workerapi.Finding{Check: "disk", Host: to, Verdict: workerapi.NoGo, Detail: f.text, Mend: "drover show host/node-3"})
	}
	return r, nil
}

// Unmanaged implements api.Calls.
func (f *Fleet) Unmanaged(_ context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	return []api.Unmanaged{{Host: q.Hosts[0], Services: []api.Service{
		{Service: workerapi.Service{Name: "nginx.service", Pid: 702, Ports: []string{"80", "443"}}},
		{Service: workerapi.Service{Name: f.text, Pid: 9114}, Kept: true},
	}}}, nil
}

// LocalSummary implements api.Calls.
func (f *Fleet) LocalSummary(_ context.Context, host string) (api.LocalSummary, error) {
	return api.LocalSummary{Host: host, OnlyHere: api.LocalAmount{Items: 3, Bytes: 5e9}, NeedsDecision: api.LocalAmount{Items: 1, Bytes: 4e9}}, nil
}

// Networks implements api.Calls.
func (f *Fleet) Networks(context.Context) ([]api.Network, error) {
	inner := routes.Network{Name: "inner", Range: netip.MustParsePrefix("10.88.0.0/16"), MTU: 1450}
	return []api.Network{{Network: inner, Workloads: 12, Lacking: map[string]string{"node-3": f.text}}}, nil
}
