package coordinator

import (
	"context"
	"net/http"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/rpc"
)

// The files podrole*.go are the API as a key with the role pods gets it: the calls of drover-kube, for the containers of
// pods. Whatever is not listed here is refused, also a call or a field that is added later. Start with podRoleHandler,
// which lists the routes; podrole_calls.go limits them to pods, and podrole_fields.go lists what a request may contain.

// routes are the patterns of the methods of podCalls.
var routes = []string{
	"GET /v1/cluster", "GET /v1/hosts", "POST /v1/examinations",
	"GET /v1/workloads", "GET /v1/workloads/{name}", "POST /v1/workloads", "POST /v1/workloads/{name}/release",
	"GET /v1/migrations", "GET /v1/migrations/{id}", "GET /v1/migrations/{id}/events", "POST /v1/migrations",
}

// podRoleHandler serves the role's routes from all. It passes other requests to refuse.
func podRoleHandler(all api.Calls, refuse http.Handler) http.Handler {
	none := api.NewClient(&http.Client{Transport: rpc.Refusing{Err: forbidden("make this call")}})
	limited := api.NewHandler(podCalls{none, all}, func(context.Context, api.Need) error { return nil })
	mux := http.NewServeMux()
	mux.Handle("/", refuse)
	for _, pattern := range routes {
		mux.Handle(pattern, limited)
	}
	return mux
}

func forbidden(action string) error {
	return errs.New(errs.Forbidden, "a key with the role pods may not %s", action).
		WithNext("use a key with another role; if drover-kube has asked, upgrade the coordinators to its release")
}
