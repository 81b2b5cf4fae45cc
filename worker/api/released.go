package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// This file is for programs that implement Worker themselves. Its interfaces are released, so they never change.
// drover itself uses only Calls and CallsOf, and a new call adds nothing here.

// CallsOf returns all calls of w. If w is a Calls, as the result of NewClient is, CallsOf returns it unchanged.
// Otherwise w answers the calls of Worker and of each optional interface that it implements, such as Services, and
// the other calls fail with errs.Unavailable.
//
// To wrap a worker, embed Calls. A struct that embeds Worker loses the other calls.
func CallsOf(w Worker) Calls {
	if all, ok := w.(Calls); ok {
		return all
	}
	return adapter{
		w, ServicesOf(w), ExecerOf(w), DisastersOf(w), ArchiveOf(w), VerifierOf(w), DiscovererOf(w), RouterOf(w), RangeCheckerOf(w),
		fallback{refusing(errs.New(errs.Unavailable, "%w", rpc.ErrUnknownCall))},
	}
}

// adapter makes a Calls of the released interfaces.
type adapter struct {
	Worker
	Services
	Execer
	Disasters
	Archive
	Verifier
	Discoverer
	Router
	RangeChecker
	fallback
}

// fallback answers the calls that no released interface has. Its methods are embedded one level deeper than those of
// the adapter's other fields, so Go selects them last.
type fallback struct{ Calls }

// refusing returns a client on which every call fails with err.
func refusing(err error) client {
	return client{http: &http.Client{Transport: rpc.Refusing{Err: err}}}
}

// Services is the part of Calls for starting, changing and releasing workloads.
type Services interface {
	StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	StartOnFiles(ctx context.Context, name string, req FilesRequest) (workload.Status, error)
	Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error)
	Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error)
	Release(ctx context.Context, name string, epoch migration.Epoch) error
	Rearm(ctx context.Context, req RearmRequest) (Disarmed, error)
	Data(ctx context.Context, dirs []string) ([]DataSeen, error)
	Examine(ctx context.Context, spec workload.Spec) (Inventory, error)
}

// ServicesOf returns the Services of w. If it has none, each call fails with errs.Unavailable.
func ServicesOf(w Worker) Services {
	if s, ok := w.(Services); ok {
		return s
	}
	return refusing(errs.New(errs.Unavailable, "this worker cannot start, change or release services"))
}

// Execer is the part of Calls for running a command, or copying files, in a workload.
type Execer interface {
	Exec(ctx context.Context, name string, req ExecRequest) (io.ReadWriteCloser, error)
}

// ExecerOf returns v as an Execer. If it is none, Exec fails with errs.Unavailable.
func ExecerOf(v any) Execer {
	if e, ok := v.(Execer); ok {
		return e
	}
	return refusing(errs.New(errs.Unavailable, "commands cannot be run in services from here"))
}

// Disasters is the part of Calls for surviving the loss of all coordinators.
type Disasters interface {
	Remains(ctx context.Context, name string) (Remains, error)
	PointSpec(ctx context.Context, name string, key atrest.Secret) (workload.Spec, error)
	StoreBackup(ctx context.Context, piece BackupPiece) (string, error)
}

// DisastersOf returns the Disasters of w. If it has none, each call fails with errs.Unavailable.
func DisastersOf(w Worker) Disasters {
	if d, ok := w.(Disasters); ok {
		return d
	}
	return refusing(errs.New(errs.Unavailable, "this worker cannot store backups or hand services over"))
}

// Archive is the part of Calls for off-site restore points, and for the files in any point.
type Archive interface {
	CheckOffsite(ctx context.Context, name, target string) error
	OffsitePoints(ctx context.Context, name, target string) ([]OffsitePoint, error)
	FetchPoint(ctx context.Context, name string, from PointRef, progress func(Copied) error) error
	VerifyOffsite(ctx context.Context, name string, at PointRef, progress func(Copied) error) error
	PointFiles(ctx context.Context, name string, from PointRef, q FilesQuery, send func(FilesPiece) error) error
}

// ArchiveOf returns the Archive of w. If it has none, each call fails with errs.Unavailable.
func ArchiveOf(w Worker) Archive {
	if a, ok := w.(Archive); ok {
		return a
	}
	return refusing(errs.New(errs.Unavailable, "this worker reads no off-site points and no files of points"))
}

// Verifier is the part of Calls for verifying the restore points on the host.
type Verifier interface {
	VerifyPoints(ctx context.Context, name string, req VerifyRequest) (Verified, error)
}

// VerifierOf returns the Verifier of w. If it has none, the call fails with errs.Unavailable.
func VerifierOf(w Worker) Verifier {
	if v, ok := w.(Verifier); ok {
		return v
	}
	return refusing(errs.New(errs.Unavailable, "this worker cannot verify restore points"))
}

// Discoverer is the part of Calls for finding unmanaged services and outdated programs, without changing them.
type Discoverer interface {
	Unmanaged(ctx context.Context) ([]Service, error)
	ExamineAll(ctx context.Context, specs []workload.Spec, f func(Examined) error) error
	Stale(ctx context.Context) (map[string][]string, error)
}

// DiscovererOf returns the Discoverer of w. If it has none, each call fails with errs.Unavailable.
func DiscovererOf(w Worker) Discoverer {
	if d, ok := w.(Discoverer); ok {
		return d
	}
	return refusing(errs.New(errs.Unavailable, "this worker knows only its services"))
}

// Router is the part of Calls for transit traffic in cluster networks.
type Router interface {
	Passing(ctx context.Context, q PassingQuery) ([]routes.Transit, error)
	Reset(ctx context.Context, workload string, connections []routes.Connection) error
}

// RouterOf returns the Router of w. If it has none, each call fails with errs.Unavailable.
func RouterOf(w Worker) Router {
	if r, ok := w.(Router); ok {
		return r
	}
	return refusing(errs.New(errs.Unavailable, "this worker has no networks"))
}

// RangeChecker is the part of Calls for checking a new cluster network.
type RangeChecker interface {
	CheckRange(ctx context.Context, n routes.Network) error
}

// RangeCheckerOf returns the RangeChecker of w. If it has none, the call fails with errs.Unavailable.
func RangeCheckerOf(w Worker) RangeChecker {
	if r, ok := w.(RangeChecker); ok {
		return r
	}
	return refusing(errs.New(errs.Unavailable, "this worker has no networks"))
}

// HandleExec serves e at a pattern with a workload's {name}.
func HandleExec(mux *http.ServeMux, pattern string, e Execer) {
	rpc.HandleUpgrade(mux, pattern, func(r *http.Request, req ExecRequest) (io.ReadWriteCloser, error) {
		name := r.PathValue("name")
		if err := workload.ValidName("service", name); err != nil {
			return nil, err
		}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		return e.Exec(r.Context(), name, req)
	})
}
