package api

import (
	"cmp"
	"context"
	"io"
	"net/http"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// NewHandler serves w to clients made by NewClient. It does no authentication, because its listener admits
// only coordinators. It validates names and ids first, so w can use them in paths.
func NewHandler(w Worker) http.Handler {
	mux := http.NewServeMux()
	for _, r := range table {
		mux.HandleFunc(r.Pattern, func(rw http.ResponseWriter, req *http.Request) { r.Serve(validated{w}, validName, rw, req) })
	}
	return mux
}

// validName is the handler's call.Validator.
func validName(prefix, name string) error {
	if prefix == "/v1/sessions/" {
		return migration.ID(name).Valid()
	}
	return validWorkload(name)
}

func validWorkload(name string) error { return workload.ValidName("service", name) }

// validated has the calls whose bodies the handler validates. The others leave that to their implementation.
type validated struct{ Calls }

func (v validated) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	if err := spec.Validate(); err != nil {
		return workload.Status{}, err
	}
	return v.Calls.Start(ctx, spec, epoch)
}

func (v validated) Examine(ctx context.Context, spec workload.Spec) (Inventory, error) {
	if err := spec.Validate(); err != nil {
		return Inventory{}, err
	}
	return v.Calls.Examine(ctx, spec)
}

func (v validated) ExamineAll(ctx context.Context, specs []workload.Spec, f func(Examined) error) error {
	for _, spec := range specs {
		if err := spec.Validate(); err != nil {
			return err
		}
	}
	return v.Calls.ExamineAll(ctx, specs, f)
}

func (v validated) Exec(ctx context.Context, name string, req ExecRequest) (io.ReadWriteCloser, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	return v.Calls.Exec(ctx, name, req)
}

func (v validated) Open(ctx context.Context, req OpenRequest) (SessionState, error) {
	if err := req.Migration.Valid(); err != nil {
		return SessionState{}, err
	}
	return v.Calls.Open(ctx, req)
}

func (v validated) StoreBackup(ctx context.Context, piece BackupPiece) (string, error) {
	if err := workload.ValidName("cluster", piece.Cluster); err != nil {
		return "", err
	}
	return v.Calls.StoreBackup(ctx, piece)
}

func (v validated) CheckOffsite(ctx context.Context, name, target string) error {
	if err := validWorkload(name); err != nil {
		return err
	}
	return v.Calls.CheckOffsite(ctx, name, target)
}

func (v validated) OffsitePoints(ctx context.Context, name, target string) ([]OffsitePoint, error) {
	if err := validWorkload(name); err != nil && name != "" {
		return nil, err
	}
	return v.Calls.OffsitePoints(ctx, name, target)
}

func (v validated) FetchPoint(ctx context.Context, name string, from PointRef, progress func(Copied) error) error {
	if err := validWorkload(name); err != nil {
		return err
	}
	return v.Calls.FetchPoint(ctx, name, from, progress)
}

func (v validated) VerifyOffsite(ctx context.Context, name string, at PointRef, progress func(Copied) error) error {
	if err := validWorkload(name); err != nil {
		return err
	}
	return v.Calls.VerifyOffsite(ctx, name, at, progress)
}

func (v validated) PointFiles(ctx context.Context, name string, from PointRef, q FilesQuery, send func(FilesPiece) error) error {
	if err := cmp.Or(validWorkload(name), q.Check()); err != nil {
		return err
	}
	return v.Calls.PointFiles(ctx, name, from, q, send)
}
