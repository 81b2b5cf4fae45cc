package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// Services are the calls of a Worker that keep a workload going from one tree to the next. The result of NewClient has
// them; use ServicesOf. A worker of release 0.2.0 answers each with rpc.ErrUnknownCall.
type Services interface {
	// StartAgain starts an ended workload from the files on this host, and returns when it runs. If its supervisor has
	// started it meanwhile, that tree gets the epoch.
	StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	// StartOnFiles is Worker.Restore without the processes: it starts the workload afresh on the files of a restore point.
	// A start by a service manager that fails is no error: the files stay, and the status has the cause.
	StartOnFiles(ctx context.Context, name string, req FilesRequest) (workload.Status, error)
	// Restart ends a running tree, through its service manager if it has one, and returns when the next one runs or has
	// failed. The epoch stays. It fails with errs.Refused if nothing knows how to start the tree.
	Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error)
	// Update replaces a workload's spec by the result of Spec.Updated, and restarts a tree that cannot take the change.
	// If the new tree fails at once, the old spec is started again, and that is an error.
	Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error)
	// Release forgets an adopted workload, and leaves its tree to its service manager.
	Release(ctx context.Context, name string, epoch migration.Epoch) error
	// Rearm describes a unit that is disarmed because its workload has left, and with req.Confirm rearms it.
	Rearm(ctx context.Context, req RearmRequest) (Disarmed, error)
	// Data says when a file in each of these directories last changed.
	Data(ctx context.Context, dirs []string) ([]DataSeen, error)
	// Examine is Inspect for the running tree that spec would adopt. It changes nothing.
	Examine(ctx context.Context, spec workload.Spec) (Inventory, error)
}

// FilesRequest names the restore point whose files a workload is to start on.
type FilesRequest struct {
	Dir   string          `json:"dir"` // Point.Dir
	Epoch migration.Epoch `json:"epoch"`
	Key   atrest.Secret   `json:"key,omitempty"`
}

// unrestorableText marks the errors of Unrestorable. Coordinators recognise them by it.
const unrestorableText = "its processes cannot be restored: "

// Unrestorable marks the error of a restore that Services.StartOnFiles would not meet. It returns nil for nil.
func Unrestorable(err error) error {
	if err == nil || errors.Is(err, context.Canceled) || DamageIn(err) != "" {
		return err
	}
	return errs.New(errs.KindOf(err), "%s%w", unrestorableText, err)
}

// IsUnrestorable reports whether an error is Unrestorable's, even one from another host.
func IsUnrestorable(err error) bool {
	return err != nil && strings.Contains(err.Error(), unrestorableText)
}

// RearmRequest names a unit that its host may not start.
type RearmRequest struct {
	Unit    string `json:"unit"`
	Confirm bool   `json:"confirm,omitempty"`
}

// Disarmed describes such a unit, and the data that it would start on.
type Disarmed struct {
	Unit     string     `json:"unit"`
	Workload string     `json:"workload,omitempty"` // that took it away, if the host still knows
	Since    time.Time  `json:"since,omitzero"`
	Data     []DataSeen `json:"data,omitempty"`
	Rearmed  bool       `json:"rearmed"` // the host may start it now
}

// DataSeen is a directory of a service, and when a file in it last changed. Changed is zero if it is empty or missing.
type DataSeen struct {
	Path    string    `json:"path"`
	Changed time.Time `json:"changed,omitzero"`
}

type dataCall struct {
	Dirs []string `json:"dirs"`
}

type updateCall struct {
	Spec  workload.Spec   `json:"spec"`
	Epoch migration.Epoch `json:"epoch"`
	Grace time.Duration   `json:"grace_ns,omitempty"`
}

// ServicesOf returns the Services of w. If it has none, each call fails with errs.Unavailable.
func ServicesOf(w Worker) Services {
	if s, ok := w.(Services); ok {
		return s
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker cannot start, change or release workloads")}}}
}

func (c client) StartAgain(ctx context.Context, name string, epoch migration.Epoch) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "start"), epochCall{epoch}, &out)
}

func (c client) StartOnFiles(ctx context.Context, name string, req FilesRequest) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "start-on-files"), req, &out)
}

func (c client) Restart(ctx context.Context, name string, grace time.Duration) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "restart"), stopCall{Grace: grace}, &out)
}

func (c client) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(spec.Name, "update"), updateCall{spec, epoch, grace}, &out)
}

func (c client) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	return c.call(ctx, "POST", ofWorkload(name, "release"), epochCall{epoch}, nil)
}

func (c client) Rearm(ctx context.Context, req RearmRequest) (out Disarmed, err error) {
	return out, c.call(ctx, "POST", "/v1/rearm", req, &out)
}

func (c client) Data(ctx context.Context, dirs []string) (out []DataSeen, err error) {
	return out, c.call(ctx, "POST", "/v1/data", dataCall{dirs}, &out)
}

func (c client) Examine(ctx context.Context, spec workload.Spec) (out Inventory, err error) {
	return out, c.call(ctx, "POST", "/v1/examine", spec, &out)
}

func serviceCalls(mux *http.ServeMux, w Services) {
	named(mux, "POST /v1/workloads/{name}/start", func(r *http.Request, name string, in epochCall) (workload.Status, error) {
		return w.StartAgain(r.Context(), name, in.Epoch)
	})
	named(mux, "POST /v1/workloads/{name}/start-on-files", func(r *http.Request, name string, in FilesRequest) (workload.Status, error) {
		return w.StartOnFiles(r.Context(), name, in)
	})
	named(mux, "POST /v1/workloads/{name}/restart", func(r *http.Request, name string, in stopCall) (workload.Status, error) {
		return w.Restart(r.Context(), name, in.Grace)
	})
	named(mux, "POST /v1/workloads/{name}/update", func(r *http.Request, name string, in updateCall) (workload.Status, error) {
		in.Spec.Name = name
		return w.Update(r.Context(), in.Spec, in.Epoch, in.Grace)
	})
	named(mux, "POST /v1/workloads/{name}/release", func(r *http.Request, name string, in epochCall) (rpc.None, error) {
		return rpc.None{}, w.Release(r.Context(), name, in.Epoch)
	})
	rpc.Handle(mux, "POST /v1/rearm", func(r *http.Request, in RearmRequest) (Disarmed, error) {
		return w.Rearm(r.Context(), in)
	})
	rpc.Handle(mux, "POST /v1/data", func(r *http.Request, in dataCall) ([]DataSeen, error) { return w.Data(r.Context(), in.Dirs) })
	rpc.Handle(mux, "POST /v1/examine", func(r *http.Request, in workload.Spec) (Inventory, error) {
		if err := in.Validate(); err != nil {
			return Inventory{}, err
		}
		return w.Examine(r.Context(), in)
	})
}
