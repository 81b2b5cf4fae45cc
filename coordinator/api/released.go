package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// This file is for programs that implement Coordinator themselves. Its interfaces are released, so they never change.
// drover itself uses only Calls and CallsOf, and a new call adds nothing here.

// CallsOf returns all calls of c. If c is a Calls, as the result of NewClient is, CallsOf returns it unchanged.
// Otherwise c answers the calls of Coordinator and of each optional interface that it implements, such as Services, and
// the other calls fail with errs.Unavailable.
//
// To wrap a coordinator, embed Calls. A struct that embeds Coordinator loses the other calls.
func CallsOf(c Coordinator) Calls {
	if all, ok := c.(Calls); ok {
		return all
	}
	return adapter{
		c, ServicesOf(c), DisastersOf(c), ArchiveOf(c), VerifierOf(c), DiscovererOf(c), NetworkerOf(c), Sites(c), workerapi.ExecerOf(c),
		fallback{refusing(errs.New(errs.Unavailable, "%w", rpc.ErrUnknownCall))},
	}
}

// adapter makes a Calls of the released interfaces.
type adapter struct {
	Coordinator
	Services
	Disasters
	Archive
	Verifier
	Discoverer
	Networker
	SiteRecoverer
	workerapi.Execer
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
	StartWorkload(ctx context.Context, name string) (Workload, error)
	RestartWorkload(ctx context.Context, name string, grace time.Duration) (Workload, error)
	UpdateWorkload(ctx context.Context, name string, req UpdateRequest) (Updated, error)
	Release(ctx context.Context, name string) (Removal, error)
	Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error)
	Examine(ctx context.Context, req ExamineRequest) (DoctorReport, error)
}

// ServicesOf returns the Services of c. If it has none, each call fails with errs.Unavailable.
func ServicesOf(c Coordinator) Services {
	if s, ok := c.(Services); ok {
		return s
	}
	return refusing(errs.New(errs.Unavailable, "this coordinator cannot start, change or release services"))
}

// Disasters is the part of Calls for surviving the loss of all coordinators.
type Disasters interface {
	SetRecoveryKey(ctx context.Context, req RecoveryKeyRequest) error
	RotatePointKeys(ctx context.Context, workloads []string) ([]string, error)
	Backup(ctx context.Context, w io.Writer) error
	ScheduleBackups(ctx context.Context, s BackupSchedule) (Backups, error)
	Unknown(ctx context.Context) ([]Unknown, error)
	WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error)
	TakeOver(ctx context.Context, name string, req TakeOverRequest) (TakenOver, error)
}

// DisastersOf returns the Disasters of c. If it has none, each call fails with errs.Unavailable.
func DisastersOf(c Coordinator) Disasters {
	if d, ok := c.(Disasters); ok {
		return d
	}
	return refusing(errs.New(errs.Unavailable, "this coordinator has no backups, recovery key or takeover"))
}

// Archive is the part of Calls for off-site restore points, and for the files in any point.
type Archive interface {
	OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error)
	FetchPoint(ctx context.Context, name string, req FetchRequest, progress func(Fetching) error) error
	VerifyOffsite(ctx context.Context, name string, progress func(VerifyingOffsite) error) error
	PointFiles(ctx context.Context, name string, req FilesRequest, send func(FilesPiece) error) error
}

// ArchiveOf returns the Archive of c. If it has none, each call fails with errs.Unavailable.
func ArchiveOf(c Coordinator) Archive {
	if a, ok := c.(Archive); ok {
		return a
	}
	return refusing(errs.New(errs.Unavailable, "this coordinator reads no off-site points and no files of points"))
}

// Verifier is the part of Calls for verifying the restore points on hosts.
type Verifier interface {
	VerifyPoints(ctx context.Context, name string) (Verified, error)
}

// VerifierOf returns the Verifier of c. If it has none, the call fails with errs.Unavailable.
func VerifierOf(c Coordinator) Verifier {
	if v, ok := c.(Verifier); ok {
		return v
	}
	return refusing(errs.New(errs.Unavailable, "this coordinator cannot verify restore points"))
}

// Discoverer is the part of Calls for services that drover does not manage.
type Discoverer interface {
	Unmanaged(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error)
	Discover(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error)
	UnmanagedRules(ctx context.Context) (UnmanagedRules, error)
	ChangeUnmanaged(ctx context.Context, change UnmanagedChange) (UnmanagedRules, error)
}

// DiscovererOf returns the Discoverer of c. If it has none, each call fails with errs.Unavailable.
func DiscovererOf(c Coordinator) Discoverer {
	if d, ok := c.(Discoverer); ok {
		return d
	}
	return refusing(errs.New(errs.Unavailable, "this coordinator knows only the services of its hosts"))
}

// Networker is the part of Calls for cluster networks.
type Networker interface {
	Networks(ctx context.Context) ([]Network, error)
	AddNetwork(ctx context.Context, n routes.Network) (Network, error)
	RemoveNetwork(ctx context.Context, name string) error
	Passing(ctx context.Context, host string) ([]routes.Transit, error)
	CutPassing(ctx context.Context, host string) ([]routes.Transit, error)
}

// NetworkerOf returns the Networker of c. If it has none, each call fails with errs.Unavailable.
func NetworkerOf(c Coordinator) Networker {
	if n, ok := c.(Networker); ok {
		return n
	}
	return refusing(errs.New(errs.Unavailable, "this coordinator has no networks"))
}

// SiteRecoverer is the part of Calls for recovering a whole site.
type SiteRecoverer interface {
	RecoverSite(ctx context.Context, req SiteRequest, f func(SiteResult) error) error
	StopSite(ctx context.Context, req SiteRequest) error
}

// Sites returns c's calls for sites. If it has none, they fail like those to an older release.
func Sites(c Coordinator) SiteRecoverer {
	if s, ok := c.(SiteRecoverer); ok {
		return s
	}
	return noSites{}
}

type noSites struct{}

func (n noSites) RecoverSite(ctx context.Context, req SiteRequest, _ func(SiteResult) error) error {
	return n.StopSite(ctx, req)
}

func (noSites) StopSite(context.Context, SiteRequest) error {
	return errs.New(errs.Unavailable, "recover a site: %w", rpc.ErrUnknownCall)
}
