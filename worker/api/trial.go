package api

import (
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"time"
)

// Trial says whether a host can restore a restore point. In a trial the host rebuilds the point's processes in isolation, and
// discards them before they run.
type Trial struct {
	State TrialState `json:"state"`
	// Time is when the host's last trial of the workload began, by its clock, and Took how long that lasted.
	Time time.Time     `json:"time,omitzero"`
	Took time.Duration `json:"took_ns,omitempty"`
	// Error says why the trial has failed, or why there can be none now. Next is what helps.
	Error string `json:"error,omitempty"`
	Next  string `json:"next,omitempty"`
	// Since is since when the newest points have been untried.
	Since time.Time `json:"since,omitzero"`
	// Due asks the leader to order a trial, for which the host needs the point's key and the other members of the set.
	Due bool `json:"due,omitempty"`
}

// TrialState is "" for a point without processes, and on a host of protocol.Previous.
type TrialState string

const (
	TrialNone   TrialState = "untried"
	TrialPassed TrialState = "passed" // this point has, or points of the same run that have all of its Shape
	TrialFailed TrialState = "failed"
)

// Shape is a set of the kinds of files, sockets, tasks and mappings that a dump has. It holds a short digest of each.
type Shape string

// kindLength is the number of characters for one kind in a Shape.
const kindLength = 4

// ShapeOf returns the Shape with the named kinds.
func ShapeOf(kinds []string) (s Shape) {
	for _, kind := range kinds {
		sum := sha256.Sum256([]byte(kind))
		s = s.With(Shape(base64.RawURLEncoding.EncodeToString(sum[:])[:kindLength]))
	}
	return s
}

// With returns the union of two shapes.
func (s Shape) With(other Shape) Shape {
	all := slices.Concat(s.kinds(), other.kinds())
	slices.Sort(all)
	return Shape(strings.Join(slices.Compact(all), ""))
}

// Covers reports whether s has all kinds of another shape.
func (s Shape) Covers(other Shape) bool { return len(s.With(other)) == len(s) }

func (s Shape) kinds() (all []string) {
	for ; len(s) >= kindLength; s = s[kindLength:] {
		all = append(all, string(s[:kindLength]))
	}
	return all
}
