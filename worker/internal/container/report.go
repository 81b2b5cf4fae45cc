package container

import (
	"fmt"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Report is what Examine has found.
type Report struct {
	Needs   workerapi.Container
	Volumes []string // the directories of its named volumes, sorted
	Binds   []Bind   // what it has mounted of its host's files
	Monitor int      // the process that has the other ends of its standard streams
	Remarks []Finding

	Neighbours []Neighbour
	Mates      []Peer
	// Renumbered says that it gets another address on a target, so its connections with other workloads cannot move.
	Renumbered bool
}

// Peer is another running container that belongs on one host with a container.
type Peer struct {
	ID, Name string
	Why      string // what both do
	Needed   bool   // neither may move without the other
}

// Neighbour is another running container in one of a container's networks.
type Neighbour struct{ ID, Name, Network string }

// Bind is a file or directory of the host that a container has mounted.
type Bind struct {
	Host, Inside string
	Carried      bool
}

// Finding is a finding for the doctor. Without a Mend it only informs.
type Finding struct {
	Refuses      bool
	Detail, Mend string
	Live         bool // it refuses only what needs a dump
}

type Findings []Finding

func (r *Findings) Refuse(fix, format string, args ...any) {
	*r = append(*r, Finding{Refuses: true, Detail: fmt.Sprintf(format, args...), Mend: fix})
}

func (r *Findings) Note(fix, format string, args ...any) {
	*r = append(*r, Finding{Detail: fmt.Sprintf(format, args...), Mend: fix})
}

// OnlyLive returns the remarks as ones that do not refuse a cold move.
func (r Findings) OnlyLive() Findings {
	for i := range r {
		r[i].Live = true
	}
	return r
}

// ColdRefusal is Refusal for what needs no dump.
func ColdRefusal(all []Finding) error {
	return Refusal(slices.DeleteFunc(slices.Clone(all), func(r Finding) bool { return r.Live }))
}

// Refusal returns the first remark that refuses as an error, nil if none does.
func Refusal(all []Finding) error {
	for _, r := range all {
		if r.Refuses {
			return errs.New(errs.Refused, "%s", r.Detail).WithNext("%s", r.Mend)
		}
	}
	return nil
}
