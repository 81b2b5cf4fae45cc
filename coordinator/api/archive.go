package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// Archive are the calls that reach off-site points, and read the files of any point. The result of NewClient has them;
// use ArchiveOf. A coordinator of release 0.2.0 answers each with errs.NotFound.
type Archive interface {
	// OffsitePoints lists the points of a workload at an off-site target, the newest first, or those of all workloads for
	// the name "". The record need not have them.
	OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error)
	// FetchPoint copies an off-site point to a host. The last progress has the point there. A repeated call copies only what
	// is missing.
	FetchPoint(ctx context.Context, name string, req FetchRequest, progress func(Fetching) error) error
	// VerifyOffsite has a host read all of a workload's points at the target of its protection. Damage is no error: the
	// last progress lists the points.
	VerifyOffsite(ctx context.Context, name string, progress func(VerifyingOffsite) error) error
	// PointFiles lists or copies files of a point. The first piece says only which point that is.
	PointFiles(ctx context.Context, name string, req FilesRequest, send func(FilesPiece) error) error
}

// PointChoice selects one restore point of a workload.
type PointChoice struct {
	Point   time.Time `json:"point,omitzero"`    // the newest at or before it; zero for the newest
	Offsite bool      `json:"offsite,omitempty"` // only at the target of its protection
	From    string    `json:"from,omitempty"`    // only at this off-site target
	// Keys are what the recovery key has unwrapped. Without them the record must have the workload.
	Keys atrest.Secret `json:"keys,omitempty"`
}

// Check validates the choice.
func (c PointChoice) Check() (err error) {
	if c.From != "" {
		_, _, err = workerapi.SplitTarget(c.From)
	}
	if err == nil && len(c.Keys) > 0 {
		err = c.Keys.Check()
	}
	return err
}

// FetchRequest asks for an off-site point on a host.
type FetchRequest struct {
	PointChoice
	To string `json:"to,omitempty"` // "" is the host with most free memory that reaches the target
}

// Fetching is the progress of a fetch.
type Fetching struct {
	Point Point `json:"point"`
	workerapi.Copied
}

// VerifyingOffsite is the progress of reading a workload's off-site points.
type VerifyingOffsite struct {
	Host string `json:"host"` // that reads them
	workerapi.Copied
	Points []Point `json:"points,omitempty"` // at the end
}

// FilesRequest asks for files of a point.
type FilesRequest struct {
	PointChoice
	workerapi.FilesQuery
}

// FilesPiece is a part of the answer to a FilesRequest.
type FilesPiece struct {
	Point *Point `json:"point,omitempty"`
	workerapi.FilesPiece
}

// OffsiteHealth sums up the off-site copies of all workloads that should have one.
type OffsiteHealth struct {
	Workloads int `json:"workloads"`
	// Oldest is the workload whose newest off-site point is the oldest, and Newest that point's instant; zero if it has none.
	Oldest string    `json:"oldest"`
	Newest time.Time `json:"newest,omitzero"`
}

type offsiteCall struct {
	Workload string `json:"workload,omitempty"`
	From     string `json:"from"`
}

// ArchiveOf returns the Archive of c. If it has none, each call fails with errs.Unavailable.
func ArchiveOf(c Coordinator) Archive {
	if a, ok := c.(Archive); ok {
		return a
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this coordinator reads no off-site points and no files of points")}}}
}

func (c client) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	all := []workerapi.OffsitePoint{}
	err := rpc.Stream(ctx, c.http, "POST", "/v1/offsite", offsiteCall{name, from}, func(p workerapi.OffsitePoint) error {
		all = append(all, p)
		return nil
	})
	return all, err
}

func (c client) FetchPoint(ctx context.Context, name string, req FetchRequest, progress func(Fetching) error) error {
	return rpc.Stream(ctx, c.http, "POST", at("workloads", name, "offsite/fetch"), req, progress)
}

func (c client) VerifyOffsite(ctx context.Context, name string, progress func(VerifyingOffsite) error) error {
	return rpc.Stream(ctx, c.http, "POST", at("workloads", name, "offsite/verify"), rpc.None{}, progress)
}

func (c client) PointFiles(ctx context.Context, name string, req FilesRequest, send func(FilesPiece) error) error {
	return rpc.Stream(ctx, c.http, "POST", at("workloads", name, "points/files"), req, send)
}

func serveOffsitePoints(r *http.Request, c Coordinator, in offsiteCall, send func(workerapi.OffsitePoint) error) error {
	_, _, err := workerapi.SplitTarget(in.From)
	if in.Workload != "" {
		err = cmp.Or(err, workload.ValidName("workload", in.Workload))
	}
	if err != nil {
		return err
	}
	all, err := ArchiveOf(c).OffsitePoints(r.Context(), in.Workload, in.From)
	for i := 0; i < len(all) && err == nil; i++ {
		err = send(all[i])
	}
	return err
}

func serveFetch(r *http.Request, c Coordinator, in FetchRequest, send func(Fetching) error) error {
	if err := cmp.Or(workload.ValidName("workload", r.PathValue("name")), in.Check()); err != nil {
		return err
	}
	return ArchiveOf(c).FetchPoint(r.Context(), r.PathValue("name"), in, send)
}

func serveVerifyOffsite(r *http.Request, c Coordinator, _ rpc.None, send func(VerifyingOffsite) error) error {
	if err := workload.ValidName("workload", r.PathValue("name")); err != nil {
		return err
	}
	return ArchiveOf(c).VerifyOffsite(r.Context(), r.PathValue("name"), send)
}

func servePointFiles(r *http.Request, c Coordinator, in FilesRequest, send func(FilesPiece) error) error {
	if err := cmp.Or(workload.ValidName("workload", r.PathValue("name")), in.PointChoice.Check(), in.FilesQuery.Check()); err != nil {
		return err
	}
	return ArchiveOf(c).PointFiles(r.Context(), r.PathValue("name"), in, send)
}
