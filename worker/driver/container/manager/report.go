package manager

import (
	"fmt"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Report is the result of Mover.Examine.
type Report struct {
	Needs   workerapi.Container
	Volumes []string // the directories of its named volumes, and its compose project's bind mounts
	Binds   []Bind   // what it has mounted of its host's files
	Monitor int      // the process that has the other ends of its standard streams
	Remarks []Finding
	// Requires lists the services without which its unit does not start, and that do not come along with that.
	Requires []string

	Neighbours []Neighbour
	Mates      []Peer
	// Renumbered says that the container gets another address on a target, so its connections with other workloads
	// cannot move.
	Renumbered bool
	// EndsSessions says that a move kills the processes that were started from outside. Sessions lists them.
	EndsSessions bool
	Sessions     []int
}

// Ends reports whether a move kills that process before the freeze. r may be nil.
func (r *Report) Ends(pid int) bool { return r != nil && slices.Contains(r.Sessions, pid) }

// Peer is another running container that should stay on the same host as the examined one.
type Peer struct {
	ID, Name string
	Why      string // what both do
	Needed   bool   // neither may move without the other
	// SharesNetwork says that one of the two joins the other's network namespace.
	SharesNetwork bool
}

// Neighbour is another running container in one of a container's networks.
type Neighbour struct{ ID, Name, Network string }

// Bind is a file or directory of the host that a container has mounted.
type Bind struct {
	Host, Inside string
	Carried      bool
}

// Finding is one result of a check, as `drover doctor` shows it. Detail says what was found, and the field Mend how to
// fix it. A finding without a fix only informs.
type Finding struct {
	Refuses      bool
	Detail, Mend string
	Live         bool // it refuses only what needs a dump
	// Decision makes the doctor refuse until the operator has accepted it. An adoption, a restore and a recovery go on.
	// OnlyMoves says that a protection does too.
	Decision  string
	OnlyMoves bool
	Code      errs.Code // as in workerapi.Finding
}

// Findings collects the results of checks.
type Findings []Finding

// Refuse adds a finding that prevents the move. fix says what the user can do about it.
func (r *Findings) Refuse(fix, format string, args ...any) {
	*r = append(*r, Finding{Refuses: true, Detail: fmt.Sprintf(format, args...), Mend: fix})
}

// Undecided adds a finding that prevents the move until the operator has recorded decision, and returns it.
func (r *Findings) Undecided(decision, fix, format string, args ...any) *Finding {
	*r = append(*r, Finding{Decision: decision, Detail: fmt.Sprintf(format, args...), Mend: fix})
	return &(*r)[len(*r)-1]
}

// Note adds a finding that does not prevent the move, because it harms nobody. fix may be empty.
func (r *Findings) Note(fix, format string, args ...any) {
	*r = append(*r, Finding{Detail: fmt.Sprintf(format, args...), Mend: fix})
}

// SetCode gives the latest finding a code.
func (r Findings) SetCode(code errs.Code) { r[len(r)-1].Code = code }

// OnlyLive marks the findings as ones that do not refuse a cold move, and returns them.
func (r Findings) OnlyLive() Findings {
	for i := range r {
		r[i].Live = true
	}
	return r
}

// ColdRefusal is like Refusal, but ignores the findings that only prevent a CRIU dump.
func ColdRefusal(all []Finding) error {
	return Refusal(slices.DeleteFunc(slices.Clone(all), func(r Finding) bool { return r.Live }))
}

// Refusal returns the first finding that refuses as an error, nil if none does.
func Refusal(all []Finding) error {
	for _, r := range all {
		if r.Refuses {
			return errs.New(errs.Refused, "%s", r.Detail).WithCause(r.Code, r.Detail).WithNext("%s", r.Mend)
		}
	}
	return nil
}
