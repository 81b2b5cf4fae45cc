package api

import (
	"cmp"
	"context"
	"net/http"
	"path"
	"strings"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// Archive are the calls of a Worker that reach off-site points, and read the files of any point. The result of NewClient
// has them; use ArchiveOf. A worker of release 0.2.0 answers each with rpc.ErrUnknownCall.
type Archive interface {
	// CheckOffsite fails unless this host can write, list and delete a workload's points at a target.
	CheckOffsite(ctx context.Context, name, target string) error
	// OffsitePoints lists the points of a workload at a target, or of all for "", by workload and the newest first.
	OffsitePoints(ctx context.Context, name, target string) ([]OffsitePoint, error)
	// FetchPoint copies an off-site point to this host, where Worker.Points then lists it. A repeated call copies only
	// what is missing.
	FetchPoint(ctx context.Context, name string, from PointRef, progress func(Copied) error) error
	// VerifyOffsite reads all of a workload's points at a target. Damage is no error: OffsitePoints then lists it.
	VerifyOffsite(ctx context.Context, name string, at PointRef, progress func(Copied) error) error
	// PointFiles lists or copies files of a point.
	PointFiles(ctx context.Context, name string, from PointRef, q FilesQuery, send func(FilesPiece) error) error
}

// PointRef names a point, and has its key.
type PointRef struct {
	Target string        `json:"target,omitempty"` // "" for a point on the host that is asked
	Dir    string        `json:"dir"`              // Point.Dir
	Key    atrest.Secret `json:"key,omitempty"`
}

// FilesQuery asks for the files at a path, as the workload saw it.
type FilesQuery struct {
	Path      string `json:"path"`
	Recursive bool   `json:"recursive,omitempty"` // list all that is below a directory
	Copy      bool   `json:"copy,omitempty"`      // send a tar stream instead of a list, as Copy does
}

// Check validates the query.
func (q FilesQuery) Check() error {
	if !path.IsAbs(q.Path) || len(q.Path) > maxPath || strings.Contains(q.Path, "\x00") {
		return errs.New(errs.Invalid, "%.100q is no absolute path", q.Path)
	}
	return nil
}

// FilesPiece is a part of the answer to a FilesQuery.
type FilesPiece struct {
	Files []PointFile `json:"files,omitempty"`
	Tar   []byte      `json:"tar,omitempty"`
	// Skipped names something that a copy leaves out, because it is no file, directory or link.
	Skipped string `json:"skipped,omitempty"`
}

// PointFile is a name in a restore point.
type PointFile struct {
	Path     string    `json:"path"`
	Mode     string    `json:"mode"` // as ls -l prints it
	UID      int       `json:"uid"`
	GID      int       `json:"gid"`
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified,omitzero"`
	Link     string    `json:"link,omitempty"`
}

type offsiteCall struct {
	Workload string `json:"workload,omitempty"`
	Target   string `json:"target"`
}

type pointCall struct {
	Workload string     `json:"workload"`
	From     PointRef   `json:"from"`
	Files    FilesQuery `json:"files,omitzero"`
}

// ArchiveOf returns the Archive of w. If it has none, each call fails with errs.Unavailable.
func ArchiveOf(w Worker) Archive {
	if a, ok := w.(Archive); ok {
		return a
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker reads no off-site points and no files of points")}}}
}

func (c client) CheckOffsite(ctx context.Context, name, target string) error {
	return c.call(ctx, "POST", "/v1/offsite/check", offsiteCall{name, target}, nil)
}

func (c client) OffsitePoints(ctx context.Context, name, target string) (all []OffsitePoint, err error) {
	err = rpc.Stream(ctx, c.http, "POST", "/v1/offsite/points", offsiteCall{name, target}, func(p OffsitePoint) error {
		all = append(all, p)
		return nil
	})
	return all, err
}

func (c client) FetchPoint(ctx context.Context, name string, from PointRef, progress func(Copied) error) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/offsite/fetch", pointCall{Workload: name, From: from}, progress)
}

func (c client) VerifyOffsite(ctx context.Context, name string, at PointRef, progress func(Copied) error) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/offsite/verify", pointCall{Workload: name, From: at}, progress)
}

func (c client) PointFiles(ctx context.Context, name string, from PointRef, q FilesQuery, send func(FilesPiece) error) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/points/files", pointCall{name, from, q}, send)
}

func archiveCalls(mux *http.ServeMux, a Archive) {
	rpc.Handle(mux, "POST /v1/offsite/check", func(r *http.Request, in offsiteCall) (rpc.None, error) {
		if err := workload.ValidName("workload", in.Workload); err != nil {
			return rpc.None{}, err
		}
		return rpc.None{}, a.CheckOffsite(r.Context(), in.Workload, in.Target)
	})
	rpc.HandleStream(mux, "POST /v1/offsite/points", func(r *http.Request, in offsiteCall, send func(OffsitePoint) error) error {
		if err := workload.ValidName("workload", in.Workload); err != nil && in.Workload != "" {
			return err
		}
		all, err := a.OffsitePoints(r.Context(), in.Workload, in.Target)
		for i := 0; i < len(all) && err == nil; i++ {
			err = send(all[i])
		}
		return err
	})
	rpc.HandleStream(mux, "POST /v1/offsite/fetch", func(r *http.Request, in pointCall, send func(Copied) error) error {
		if err := workload.ValidName("workload", in.Workload); err != nil {
			return err
		}
		return a.FetchPoint(r.Context(), in.Workload, in.From, send)
	})
	rpc.HandleStream(mux, "POST /v1/offsite/verify", func(r *http.Request, in pointCall, send func(Copied) error) error {
		if err := workload.ValidName("workload", in.Workload); err != nil {
			return err
		}
		return a.VerifyOffsite(r.Context(), in.Workload, in.From, send)
	})
	rpc.HandleStream(mux, "POST /v1/points/files", func(r *http.Request, in pointCall, send func(FilesPiece) error) error {
		if err := cmp.Or(workload.ValidName("workload", in.Workload), in.Files.Check()); err != nil {
			return err
		}
		return a.PointFiles(r.Context(), in.Workload, in.From, in.Files, send)
	})
}
