package api

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"path"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// Route is one call of the API.
type Route struct {
	Pattern string // as for http.ServeMux
	Need    Need
}

// Routes lists every call of the API and who may make it.
var Routes = func() []Route {
	all := make([]Route, len(table))
	for i, r := range table {
		all[i] = Route{r.Pattern, Need(r.Need)}
	}
	return all
}()

// NewHandler serves the API from c. It calls authorize with the caller's context before it reads the request.
func NewHandler(c Coordinator, authorize func(ctx context.Context, need Need) error) http.Handler {
	mux := http.NewServeMux()
	for _, r := range table {
		need := Need(r.Need)
		mux.HandleFunc(r.Pattern, func(w http.ResponseWriter, req *http.Request) {
			if err := authorize(req.Context(), need); err != nil {
				rpc.WriteError(w, err)
				return
			}
			req.Body = http.MaxBytesReader(w, req.Body, need.maxBody())
			r.Serve(validated{c}, validName, w, req)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		rpc.WriteError(w, errs.New(errs.NotFound, "this coordinator has no %s %s", r.Method, r.URL.Path).WithNext("use the same version of drover on both sides"))
	})
	return mux
}

// validName is the handler's call.Validator.
func validName(prefix, name string) error {
	switch prefix {
	case "/v1/migrations/":
		return migration.ID(name).Valid()
	case "/v1/workloads/":
		return workload.ValidName("service", name)
	case "/v1/operations/":
		return workload.ValidName("recorded operation", name)
	}
	return workload.ValidName(strings.TrimSuffix(path.Base(prefix), "s"), name)
}

// validated has the calls whose bodies the handler validates. The others leave that to their implementation.
type validated struct{ Calls }

func (v validated) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	return v.Calls.Exec(ctx, name, req)
}

func (v validated) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	_, _, err := workerapi.SplitTarget(from)
	if err == nil && name != "" {
		err = workload.ValidName("service", name)
	}
	if err != nil {
		return nil, err
	}
	return v.Calls.OffsitePoints(ctx, name, from)
}

func (v validated) FetchPoint(ctx context.Context, name string, req FetchRequest, progress func(Fetching) error) error {
	if err := req.Check(); err != nil {
		return err
	}
	return v.Calls.FetchPoint(ctx, name, req, progress)
}

func (v validated) PointFiles(ctx context.Context, name string, req FilesRequest, send func(FilesPiece) error) error {
	if err := cmp.Or(req.PointChoice.Check(), req.FilesQuery.Check()); err != nil {
		return err
	}
	return v.Calls.PointFiles(ctx, name, req, send)
}
