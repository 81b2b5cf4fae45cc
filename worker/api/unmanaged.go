package api

import (
	"context"
	"net/http"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// Discoverer is the calls of a Worker that search its host for what drover has not arranged. They change nothing. The
// result of NewClient has them; use DiscovererOf. A worker of release 0.2.0 answers with rpc.ErrUnknownCall.
type Discoverer interface {
	// Unmanaged lists the services that are no workloads, also the host's own, by name.
	Unmanaged(ctx context.Context) ([]Service, error)
	// ExamineAll is Services.Examine for several trees, so that it also finds their ties to each other. It calls f once
	// for each, in any order.
	ExamineAll(ctx context.Context, specs []workload.Spec, f func(Examined) error) error
	// Stale returns workload.Status.Stale as it is now, by workload, for those that have any. A status may lag behind.
	Stale(ctx context.Context) (map[string][]string, error)
}

// ServiceKind says what has made a process tree count as a service.
type ServiceKind string

const (
	ServiceUnit      ServiceKind = "unit"      // of the host's systemd
	ServiceContainer ServiceKind = "container" // or a virtual machine
	ServiceProgram   ServiceKind = "program"   // any other that listens on a port
	ServiceTree      ServiceKind = "tree"      // of a workload that the record lacks; only a coordinator can tell
)

// Service is something that runs on a host, and is no workload.
type Service struct {
	// Name is "nginx.service" for a unit, "podman:web" for a container, and "python3:8000" for a program and its first port.
	Name  string      `json:"name"`
	Kind  ServiceKind `json:"kind"`
	Pid   int         `json:"pid"`
	Ports []string    `json:"ports,omitempty"` // as "80", "127.0.0.1:6379" or "53/udp"
	// Find adopts it. It is zero if drover has no driver for it.
	Find workload.Find `json:"find,omitzero"`
}

// Examined is the doctor's look at one tree that is not adopted.
type Examined struct {
	Name      string    `json:"name"` // the spec's
	Inventory Inventory `json:"inventory,omitzero"`
	// Error says why there is no inventory, and Next what helps. Refused is set if an adoption would fail too.
	Error   string `json:"error,omitempty"`
	Next    string `json:"next,omitempty"`
	Refused bool   `json:"refused,omitempty"`
}

// DiscovererOf returns the Discoverer of w. If it has none, each call fails with errs.Unavailable.
func DiscovererOf(w Worker) Discoverer {
	if d, ok := w.(Discoverer); ok {
		return d
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker knows only its workloads")}}}
}

func (c client) Unmanaged(ctx context.Context) (out []Service, err error) {
	return out, c.call(ctx, "POST", "/v1/unmanaged", nil, &out)
}

func (c client) ExamineAll(ctx context.Context, specs []workload.Spec, f func(Examined) error) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/unmanaged/examine", specs, f)
}

func (c client) Stale(ctx context.Context) (out map[string][]string, err error) {
	return out, c.call(ctx, "POST", "/v1/stale", nil, &out)
}

func discovererCalls(mux *http.ServeMux, w Discoverer) {
	rpc.Handle(mux, "POST /v1/stale", func(r *http.Request, _ rpc.None) (map[string][]string, error) { return w.Stale(r.Context()) })
	rpc.Handle(mux, "POST /v1/unmanaged", func(r *http.Request, _ rpc.None) ([]Service, error) { return w.Unmanaged(r.Context()) })
	rpc.HandleStream(mux, "POST /v1/unmanaged/examine", func(r *http.Request, specs []workload.Spec, send func(Examined) error) error {
		for _, spec := range specs {
			if err := spec.Validate(); err != nil {
				return err
			}
		}
		return w.ExamineAll(r.Context(), specs, send)
	})
}
