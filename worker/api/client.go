package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// NewClient returns a Worker that is called through c, whose transport knows the address (link.Pool.HTTP). It returns
// the worker's own errors, or errs.Unavailable if the connection fails; the call may then have taken effect.
func NewClient(c *http.Client) Worker {
	straight := *c
	// A redirect means a malformed path, such as an empty name. Do not follow it.
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client{&straight}
}

type client struct{ http *http.Client }

func (c client) Host(ctx context.Context) (out HostFacts, err error) {
	return out, c.call(ctx, "GET", "/v1/host", nil, &out)
}

func (c client) Workloads(ctx context.Context) (out []workload.Status, err error) {
	return out, c.call(ctx, "GET", "/v1/workloads", nil, &out)
}

func (c client) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", "/v1/workloads", startCall{spec, epoch}, &out)
}

func (c client) Stop(ctx context.Context, name string, signal int, grace time.Duration) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "stop"), stopCall{signal, grace}, &out)
}

func (c client) Remove(ctx context.Context, name string, force bool) error {
	return c.call(ctx, "POST", ofWorkload(name, "remove"), forceCall{force}, nil)
}

func (c client) RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	return c.call(ctx, "POST", ofWorkload(name, "remove-copy"), copyCall{epoch, keepFiles}, nil)
}

func (c client) Continue(ctx context.Context, name string, epoch migration.Epoch) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "continue"), epochCall{epoch}, &out)
}

func (c client) Logs(ctx context.Context, name string, opts LogOptions, w io.Writer) error {
	return rpc.Copy(ctx, c.http, "POST", ofWorkload(name, "logs"), opts, w)
}

func (c client) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (out CheckpointReport, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "checkpoint"), imageCall{Dir: dir, Final: final}, &out)
}

func (c client) Restore(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret,
) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "restore"), imageCall{dir, final, epoch, key}, &out)
}

func (c client) Withdraw(ctx context.Context, name string, epoch migration.Epoch) (out workload.Status, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "withdraw"), epochCall{epoch}, &out)
}

func (c client) Protect(ctx context.Context, name string, p Protection) error {
	return c.call(ctx, "POST", ofWorkload(name, "protect"), p, nil)
}

func (c client) Unprotect(ctx context.Context, name string) error {
	return c.call(ctx, "POST", ofWorkload(name, "unprotect"), nil, nil)
}

func (c client) Points(ctx context.Context, name string) (out []Point, err error) {
	return out, c.call(ctx, "GET", ofWorkload(name, "points"), nil, &out)
}

func (c client) Holder(ctx context.Context, name string, at Address) (holder string, err error) {
	err = c.call(ctx, "POST", ofWorkload(name, "holder"), at, &holder)
	return holder, err
}

func (c client) Cede(ctx context.Context, name string) error {
	return c.call(ctx, "POST", ofWorkload(name, "cede"), nil, nil)
}

func (c client) DropPoints(ctx context.Context, name string) error {
	return c.call(ctx, "DELETE", ofWorkload(name, "points"), nil, nil)
}

func (c client) MovePoints(ctx context.Context, name string, m PointsMove) error {
	return c.call(ctx, "POST", ofWorkload(name, "points/move"), m, nil)
}

func (c client) Drill(ctx context.Context, name string, req DrillRequest) (out DrillReport, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "drill"), req, &out)
}

func (c client) Probe(ctx context.Context, name string, req ProbeRequest) (out ProbeReport, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "probe"), req, &out)
}

func (c client) Inspect(ctx context.Context, name string) (out Inventory, err error) {
	return out, c.call(ctx, "GET", ofWorkload(name, "inventory"), nil, &out)
}

func (c client) Judge(ctx context.Context, inv Inventory) (out []Finding, err error) {
	return out, c.call(ctx, "POST", "/v1/judge", inv, &out)
}

func (c client) Open(ctx context.Context, req OpenRequest) (out SessionState, err error) {
	return out, c.call(ctx, "POST", "/v1/sessions", req, &out)
}

func (c client) Session(ctx context.Context, id migration.ID) (out SessionState, err error) {
	return out, c.call(ctx, "GET", ofSession(id, ""), nil, &out)
}

func (c client) Watch(ctx context.Context, id migration.ID, after uint64, f func(Event) error) error {
	return rpc.Stream(ctx, c.http, "GET", fmt.Sprintf("%s?after=%d", ofSession(id, "/events"), after), nil, f)
}

func (c client) CutOver(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	return c.call(ctx, "POST", ofSession(id, "/cut-over"), verdictCall{Epoch: epoch}, nil)
}

func (c client) Decide(ctx context.Context, id migration.ID, v migration.Verdict, epoch migration.Epoch) (out SessionState, err error) {
	return out, c.call(ctx, "POST", ofSession(id, "/verdict"), verdictCall{v, epoch}, &out)
}

func (c client) Confirm(ctx context.Context, id migration.ID, epoch migration.Epoch) (out SessionState, err error) {
	return out, c.call(ctx, "POST", ofSession(id, "/confirm"), verdictCall{Epoch: epoch}, &out)
}

func (c client) SetBandwidth(ctx context.Context, id migration.ID, bytesPerSecond int64) error {
	return c.call(ctx, "POST", ofSession(id, "/bandwidth"), bandwidthCall{bytesPerSecond}, nil)
}

func (c client) call(ctx context.Context, method, path string, in, out any) error {
	return rpc.Call(ctx, c.http, method, path, in, out)
}

func ofWorkload(name, verb string) string {
	return "/v1/workloads/" + url.PathEscape(name) + "/" + verb
}
func ofSession(id migration.ID, rest string) string {
	return "/v1/sessions/" + url.PathEscape(string(id)) + rest
}

// The bodies of calls whose parameters are not one of the package's own types.
type (
	startCall struct {
		Spec  workload.Spec   `json:"spec"`
		Epoch migration.Epoch `json:"epoch"`
	}
	stopCall struct {
		Signal int           `json:"signal"`
		Grace  time.Duration `json:"grace_ns"`
	}
	forceCall struct {
		Force bool `json:"force"`
	}
	epochCall struct {
		Epoch migration.Epoch `json:"epoch"`
	}
	copyCall struct {
		Epoch     migration.Epoch `json:"epoch"`
		KeepFiles bool            `json:"keep_files,omitempty" since:"2,needed"`
	}
	imageCall struct {
		Dir   string               `json:"dir"`
		Final migration.FinalState `json:"final_state,omitempty"`
		Epoch migration.Epoch      `json:"epoch,omitempty"`
		Key   atrest.Secret        `json:"key,omitempty" since:"2"`
	}
	verdictCall struct {
		Verdict migration.Verdict `json:"verdict,omitempty"`
		Epoch   migration.Epoch   `json:"epoch"`
	}
	bandwidthCall struct {
		BytesPerSecond int64 `json:"bytes_per_second"`
	}
)
