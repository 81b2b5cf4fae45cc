package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Operating is the part of Calls for operations: work of several steps, which the leader records and runs. An operation
// goes on if its client is lost, and the next leader continues it.
type Operating interface {
	// Submit checks a request, and begins its operation. It returns the existing operation if one has the request's ID, or
	// if an equal request is under way; an equal restart is a conflict. A dry run ends with the check, and is not recorded.
	//drover:call POST /v1/operations NeedOperator
	Submit(ctx context.Context, req OperationRequest) (Operation, error)
	// Operations lists the recorded operations without their reports, the newest first.
	//drover:call GET /v1/operations NeedMember list
	Operations(ctx context.Context) ([]Operation, error)
	// Operation returns an operation with its reports so far.
	//drover:call GET /v1/operations/{name} NeedOperator
	Operation(ctx context.Context, id string) (Operation, error)
	// WatchOperation is like WatchMigration, for an operation. Each value has only the reports that are new to this call.
	//drover:call GET /v1/operations/{name}/events NeedOperator
	WatchOperation(ctx context.Context, id string, f func(Operation) error) error
	// CancelOperation asks an operation to end, and returns at once. It does nothing to one that has ended.
	//drover:call POST /v1/operations/{name}/cancel NeedOperator
	CancelOperation(ctx context.Context, id string) (Operation, error)
}

// Verb says what an operation does.
type Verb string

// The verbs are named after their commands.
const (
	VerbAdopt     Verb = "adopt"
	VerbUpdate    Verb = "update" // only with a spare
	VerbPrepare   Verb = "prepare"
	VerbStart     Verb = "start"
	VerbStop      Verb = "stop"
	VerbRestart   Verb = "restart"
	VerbProtect   Verb = "protect"
	VerbUnprotect Verb = "unprotect"
	VerbDrill     Verb = "drill"
	VerbRecover   Verb = "recover"
	VerbRelease   Verb = "release"
)

// NewOperationID returns an ID that no operation has.
func NewOperationID() string { return "op-" + strings.ToLower(rand.Text()[:8]) }

// OperationState says whether an operation has ended, and how.
type OperationState string

const (
	OperationRunning   OperationState = "running"
	OperationDone      OperationState = "done"
	OperationFailed    OperationState = "failed"
	OperationCancelled OperationState = "cancelled"
)

// Operation is the state of a submitted request.
type Operation struct {
	ID   string `json:"id"`
	Verb Verb   `json:"verb"`
	// On is what it acts on: a workload, a set or a host. For several, it has no kind, and a name such as "3 services".
	On          Subject        `json:"on"`
	State       OperationState `json:"state"`
	By          string         `json:"by,omitempty"`
	CancelledBy string         `json:"cancelled_by,omitempty"`
	Began       time.Time      `json:"began"`
	Ended       time.Time      `json:"ended,omitzero"`
	// Continued counts the later leaders that have taken it up.
	Continued int `json:"continued,omitempty"`
	// Failure is set if it has failed or was cancelled. Its advice says how to go on.
	Failure *Failure `json:"failure,omitempty"`
	// Reports are in the order in which they were made. The record keeps those of recent operations only.
	Reports []Report `json:"reports,omitempty"`
	// ReportsDropped says that it has had reports, which are no longer kept.
	ReportsDropped bool `json:"reports_dropped,omitempty"`
}

// HasEnded reports whether the state is final.
func (o Operation) HasEnded() bool { return o.State != OperationRunning }

// Results returns the last lasting report about each workload, in the order of their first ones.
func (o Operation) Results() (results []Report) {
	places := map[string]int{}
	for _, r := range o.Reports {
		i, known := places[r.Name]
		switch {
		case r.Name == "" || r.Passing:
		case known:
			results[i] = r
		default:
			places[r.Name] = len(results)
			results = append(results, r)
		}
	}
	return results
}

// Report is one thing that an operation has done or seen.
type Report struct {
	// Number grows with each report of an operation, also across leaders.
	Number uint64 `json:"number"`
	// Passing marks progress, which later reports outdate. The record does not keep it.
	Passing bool `json:"passing,omitempty"`
	// Note is a sentence for a person. A report that has one has nothing else.
	Note string `json:"note,omitempty"`

	// Name is the workload that the report is about, and Failure says why the operation could not deal with it. A later
	// report with the same name replaces it.
	Name    string   `json:"name,omitempty"`
	Failure *Failure `json:"failure,omitempty"`
	// Workload is its state after it was adopted, started, stopped, protected or unprotected, or before its release.
	Workload  *Workload   `json:"workload,omitempty"`
	Released  *HandedBack `json:"released,omitempty"` // nil for a command that has ended, and needs no release
	Forecast  bool        `json:"forecast,omitempty"` // Released is what the check expects
	Recovered *Recovered  `json:"recovered,omitempty"`
	Fetching  *Fetching   `json:"fetching,omitempty"`

	// Served has the workload that gets its host's own address, and then the others that join its set for that reason.
	Served []string `json:"served,omitempty"`

	Site  *SiteResult    `json:"site,omitempty"`
	Drill *DrillProgress `json:"drill,omitempty"` // a later leader begins a new drill, with another ID
	// Preparation is passing before the host is changed. The result has the host as its Name.
	Preparation *Preparation `json:"preparation,omitempty"`
}

// Text describes a report in a line, or returns "" for progress that has no words of its own.
func (r Report) Text() string {
	switch {
	case r.Note != "":
		return r.Note
	case r.Failure != nil:
		return r.Name + ": " + r.Failure.Error
	case r.Forecast:
		return r.Name + " can be released, and is not yet"
	case r.Released != nil:
		return r.Name + " is released on " + r.Workload.Owner
	case r.Recovered != nil:
		at := r.Recovered.Recovery.Point.UTC().Format(time.RFC3339)
		return r.Name + " is recovered on " + r.Recovered.Workload.Owner + ", from its point of " + at
	case r.Site != nil:
		return strings.TrimSuffix(r.Name+": "+r.Site.State+": "+cmp.Or(r.Site.Error, r.Site.Waits), ": ")
	case r.Drill != nil:
		return strings.TrimSuffix(r.Name+": "+string(r.Drill.State)+": "+cmp.Or(r.Drill.Error, r.Drill.Waits), ": ")
	case r.Preparation != nil:
		return fmt.Sprintf("%s lacks %d of the packages, users and files that are needed", r.Preparation.Host, len(r.Preparation.Left))
	case r.Workload != nil && !r.Passing:
		return r.Name + " is " + string(r.Workload.Status.State) + " on " + r.Workload.Owner
	}
	return ""
}

// Failure is an error as a value.
type Failure struct {
	Error  string       `json:"error"`
	Kind   string       `json:"kind"`
	Next   string       `json:"next,omitempty"`
	Causes []errs.Cause `json:"causes,omitempty"`
}

// FailureOf returns err as a value, or nil if err is nil.
func FailureOf(err error) *Failure {
	if err == nil {
		return nil
	}
	if errors.Is(err, context.Canceled) {
		err = errs.New(errs.Aborted, "interrupted")
	}
	err = errs.Bounded(err)
	return &Failure{Error: err.Error(), Kind: errs.KindOf(err).String(), Next: errs.NextOf(err), Causes: errs.CausesOf(err)}
}

// Err returns the error that f stands for, or nil if f is nil.
func (f *Failure) Err() error {
	if f == nil {
		return nil
	}
	return &errs.Error{Kind: errs.KindNamed(f.Kind), Msg: f.Error, Next: f.Next, Causes: f.Causes}
}

// OperationRequest asks for an operation. The fields after Target belong to the verbs that their comments name.
type OperationRequest struct {
	// ID is optional. A caller that chooses one, with NewOperationID, can find its operation after a lost reply.
	ID   string `json:"id,omitempty"`
	Verb Verb   `json:"verb"`
	// Target is a workload or set/NAME, as the verb's command takes it. For prepare it is a host. adopt has none, and
	// neither has a request that lists its workloads otherwise.
	Target string `json:"target,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`

	// Workloads are those that prepare is for, or those that recover brings back side by side.
	Workloads []string `json:"workloads,omitempty"`
	// All has release hand every workload back; see Calls.HandBack.
	All bool `json:"all,omitempty"`
	// Signal is for stop, and Grace also for restart; see Calls.Stop.
	Signal int           `json:"signal,omitempty"`
	Grace  time.Duration `json:"grace_ns,omitempty"`

	// Spare is what a host gets whose own address goes to a service, in adopt and update. Address is that one, in update.
	Spare   netip.Addr   `json:"spare,omitzero"`
	Address netip.Prefix `json:"address,omitzero"`

	Adopt   AdoptRequest   `json:"adopt,omitzero"`
	Protect ProtectRequest `json:"protect,omitzero"`
	Drill   DrillRequest   `json:"drill,omitzero"`
	Recover RecoverOptions `json:"recover,omitzero"`
	// Site has recover bring back a site. From has it take Target from an off-site target.
	Site *SiteRequest   `json:"site,omitempty"`
	From *OffsiteSource `json:"from,omitempty"`
}

// Need returns the role that it takes to submit the request.
func (r OperationRequest) Need() Need {
	if r.From != nil && len(r.From.Keys) > 0 { // as for Calls.TakeOver
		return NeedAdmin
	}
	return NeedOperator
}

// AdoptRequest lists the services to adopt.
type AdoptRequest struct {
	Services []Adoptee `json:"services,omitempty"`
	// Projects are the compose projects that these services complete. Containers that start later join them.
	Projects []WholeProject `json:"projects,omitempty"`
}

// Adoptee is a service to adopt. Its set is among its labels.
type Adoptee struct {
	RunRequest
	With    []string `json:"with,omitempty"`    // as in Service; those that are adopted already join its set
	Project string   `json:"project,omitempty"` // its compose project
}

// WholeProject names a compose project on a host.
type WholeProject struct {
	Name   string            `json:"name"`
	Host   string            `json:"host"`
	Labels map[string]string `json:"labels,omitempty"` // for all its members
}

// ProtectRequest changes the protection of a workload and its set.
type ProtectRequest struct {
	// Settings has the given settings, and the defaults of the others. Its Offsite is ignored.
	Settings Protection `json:"settings"`
	// Offsite is the same for the off-site copies. The target NoOffsite ends them.
	Offsite workerapi.Offsite `json:"offsite,omitzero"`
	// Given names the given settings by their flags in drover protect, such as "every". A protected workload keeps the
	// others, unless Reset is set. Force lets a reset delete points.
	Given []string `json:"given,omitempty"`
	Reset bool     `json:"reset,omitempty"`
	Force bool     `json:"force,omitempty"`
	// Alone leaves the other members of its set as they are.
	Alone bool `json:"alone,omitempty"`
	// NoWait ends the operation before the first restore points are complete.
	NoWait bool `json:"no_wait,omitempty"`
}

// NoOffsite is the off-site target that stands for none.
const NoOffsite = "none"

// OffsiteSource names the off-site points that a recovery is to use.
type OffsiteSource struct {
	Target string `json:"target"`
	// Set lists the members of the set that the points describe, and Labels are theirs. Both are empty for a lone workload.
	Set    []string          `json:"set,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`
	// Keys has, by workload, what the recovery key has opened. The cluster takes such a workload over if it lacks it.
	Keys map[string]TakeOverRequest `json:"keys,omitempty"`
}
