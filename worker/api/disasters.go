package api

import (
	"context"
	"net/http"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// Disasters are the calls of a Worker with which a cluster survives the loss of its record. The result of NewClient has
// them; use DisastersOf. A worker of release 0.2.0 answers each with rpc.ErrUnknownCall.
type Disasters interface {
	// Remains returns what this host has of one workload. It changes nothing.
	Remains(ctx context.Context, name string) (Remains, error)
	// PointSpec returns the spec in the newest readable restore point of a workload.
	PointSpec(ctx context.Context, name string, key atrest.Secret) (workload.Spec, error)
	// StoreBackup stores a piece of an encrypted backup of the record. It returns the backup's path.
	StoreBackup(ctx context.Context, piece BackupPiece) (string, error)
}

// Remains is a Survey of one workload.
type Remains struct {
	Survey
	Frozen bool `json:"frozen,omitempty"` // its tree has outlived its lease
}

// MaxBackupPiece bounds BackupPiece.Data, in bytes.
const MaxBackupPiece = 4 << 20

// BackupPiece is a part of a backup. The pieces come in order.
type BackupPiece struct {
	Cluster string    `json:"cluster"`
	Time    time.Time `json:"time"`
	Offset  int64     `json:"offset"`
	Data    []byte    `json:"data"`
	// Last completes the backup. Keep then says which of the cluster's older ones stay; without a rule, all do.
	Last bool           `json:"last,omitempty"`
	Keep retention.Rule `json:"keep,omitempty"`
}

type keyCall struct {
	Key atrest.Secret `json:"key,omitempty"`
}

// DisastersOf returns the Disasters of w. If it has none, each call fails with errs.Unavailable.
func DisastersOf(w Worker) Disasters {
	if d, ok := w.(Disasters); ok {
		return d
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker cannot store backups or hand workloads over")}}}
}

func (c client) Remains(ctx context.Context, name string) (out Remains, err error) {
	return out, c.call(ctx, "GET", ofWorkload(name, "remains"), nil, &out)
}

func (c client) PointSpec(ctx context.Context, name string, key atrest.Secret) (out workload.Spec, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "points/spec"), keyCall{key}, &out)
}

func (c client) StoreBackup(ctx context.Context, piece BackupPiece) (path string, err error) {
	return path, c.call(ctx, "POST", "/v1/backups", piece, &path)
}

func disasterCalls(mux *http.ServeMux, w Disasters) {
	named(mux, "GET /v1/workloads/{name}/remains", func(r *http.Request, name string, _ rpc.None) (Remains, error) {
		return w.Remains(r.Context(), name)
	})
	named(mux, "POST /v1/workloads/{name}/points/spec", func(r *http.Request, name string, in keyCall) (workload.Spec, error) {
		return w.PointSpec(r.Context(), name, in.Key)
	})
	rpc.Handle(mux, "POST /v1/backups", func(r *http.Request, in BackupPiece) (string, error) {
		if err := workload.ValidName("cluster", in.Cluster); err != nil {
			return "", err
		}
		return w.StoreBackup(r.Context(), in)
	})
}
