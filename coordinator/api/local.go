package api

import (
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Local is a host's local state, compared with that of the other hosts.
type Local struct {
	LocalSummary
	Items []LocalItem `json:"items"`
	// Silent are the other hosts that could not be asked. They may have some of the items that count as only here.
	Silent []string `json:"silent,omitempty"`
}

// LocalItem is one part of a host's local state, with what the leader knows about it.
type LocalItem struct {
	workerapi.LocalItem
	// Elsewhere names another host that has the same, or a later version of it.
	Elsewhere string `json:"elsewhere,omitempty"`
	// OnlyHere says that it would be lost with the host. It is false for the host's identity, for outdated copies, and for
	// what an operator has decided to leave.
	OnlyHere bool `json:"only_here,omitempty"`
	// NeedsDecision says that no move would take it along: it is workerapi.Undecided, or it is only here and no service that
	// runs on the host carries it.
	NeedsDecision bool `json:"needs_decision,omitempty"`
}

// LocalSummary counts a host's local state. It names no file, so that viewers may read it.
type LocalSummary struct {
	Host          string      `json:"host"`
	Time          time.Time   `json:"time"` // when the hosts were asked
	OnlyHere      LocalAmount `json:"only_here"`
	NeedsDecision LocalAmount `json:"needs_decision"`
	Left          LocalAmount `json:"left"`
}

// LocalAmount is a number of items, and their size.
type LocalAmount struct {
	Items int   `json:"items"`
	Bytes int64 `json:"bytes"`
}

// Add counts an item.
func (a *LocalAmount) Add(item LocalItem) {
	a.Items++
	a.Bytes += item.Bytes
}

// DecisionChange changes a host's workerapi.LocalDecisions. An entry is an absolute path, or the name of a unit, job,
// account or package. It replaces an earlier decision about the same path or name.
type DecisionChange struct {
	Stay   []string `json:"stay,omitempty"`
	Take   []string `json:"take,omitempty"` // only paths
	Forget []string `json:"forget,omitempty"`
}

// Limits on a host's decisions, in bytes.
const (
	MaxDecision  = 4096    // one path or name
	MaxDecisions = 1 << 19 // all of them
)

// All returns every path and name of the change.
func (c DecisionChange) All() []string { return slices.Concat(c.Stay, c.Take, c.Forget) }

// Check validates the change.
func (c DecisionChange) Check() error {
	seen := map[string]int{}
	for list, names := range [][]string{c.Stay, c.Take, c.Forget} {
		for _, name := range names {
			if err := checkDecided(name); err != nil {
				return err
			}
			if earlier, ok := seen[name]; ok && earlier != list {
				return errs.New(errs.Invalid, "%.200q is decided in two ways", name)
			}
			seen[name] = list
		}
	}
	for _, name := range c.Take {
		if !path.IsAbs(name) {
			return errs.New(errs.Invalid, "%.200q is no absolute path, and only files and directories can be taken", name)
		}
	}
	return nil
}

func checkDecided(name string) error {
	switch {
	case name == "":
		return errs.New(errs.Invalid, "a path or name is empty").WithNext("check the arguments; a shell variable may be unset")
	case name == "/":
		return errs.New(errs.Invalid, "a decision about / would hold for every file of the host").WithNext("name the directories below it")
	case len(name) > MaxDecision || strings.ContainsRune(name, 0) || !utf8.ValidString(name):
		return errs.New(errs.Invalid, "%.200q is too long, or is not text", name).WithNext("name a directory above it")
	case path.IsAbs(name) && path.Clean(name) != name:
		return errs.New(errs.Invalid, "%.200q is not a path in its shortest form", name).WithNext("write %.200q", path.Clean(name))
	}
	return nil
}
