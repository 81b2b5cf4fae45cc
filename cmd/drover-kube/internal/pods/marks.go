// Package pods knows what drover-kube reads and writes in pods. It does no I/O.
//
// A pod cannot change its node, so its processes move into a new pod, the replacement. One such move is a hop. A pod
// that must keep its name needs two hops, because two pods cannot share a name; the pod in between is the stopover.
//
// marks.go has the labels and annotations, check.go says whether a pod can move, and replacement.go describes the pod that
// takes its place and the workloads that its containers are meanwhile. placement.go chooses its nodes, owners.go passes it
// to its owner, readiness.go switches the Services, and anchor.go keeps the first node from looking empty.
package pods

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// What users set, as a label of a pod or of its namespace.
const (
	// LiveLabel is "true" to have evictions move a pod, and "only" to block those that cannot.
	LiveLabel = "drover.dev/live"
	// ConnectionsLabel is "keep" to have its connections relayed.
	ConnectionsLabel = "drover.dev/connections"
	// OwnerLabel is "accepts" if an owner that drover-kube does not know takes a replacement for its pod.
	OwnerLabel = "drover.dev/owner"
)

// Setting returns the value of LiveLabel, ConnectionsLabel or OwnerLabel for a pod. ns may be nil.
func Setting(label string, p *core.Pod, ns *core.Namespace) string {
	if value, has := p.Labels[label]; has || ns == nil {
		return value
	}
	return ns.Labels[label]
}

// BadLabel describes an invalid Setting, or returns "". Nothing is done with a pod that has one.
func BadLabel(p *core.Pod, ns *core.Namespace) string {
	for _, known := range [][]string{{LiveLabel, "true", "only", "false"}, {ConnectionsLabel, "keep", "reset"}, {OwnerLabel, "accepts", "refuses"}} {
		if value := Setting(known[0], p, ns); value != "" && !slices.Contains(known[1:], value) {
			return fmt.Sprintf("it or its namespace has the label %s=%s, whose value must be one of %s", known[0], value, strings.Join(known[1:], ", "))
		}
	}
	return ""
}

// RoleLabel has the Role of a pod that drover-kube has to look at.
const RoleLabel = "drover.dev/role"

// CopiedLabel is on a pod for the moment in which its replacement is created.
const CopiedLabel = "drover.dev/copied"

// Role is a pod's part in a move. The guard policy keeps one that is Leaving or Arriving from being deleted.
type Role string

// The roles.
const (
	Examined Role = "examined" // somebody waits for its Findings
	Leaving  Role = "leaving"  // it has a Move
	Arriving Role = "arriving" // it has an Arrival
	Left     Role = "left"     // it has no tree, and is to be deleted
	Anchor   Role = "anchor"   // see NewAnchor
)

// RoleOf returns a pod's role, or "" if it has none.
func RoleOf(p *core.Pod) Role { return Role(p.Labels[RoleLabel]) }

// Annotations, of which all but the first two have JSON.
const (
	ReservesNote = "drover.dev/reserves" // a name that only drover-kube may give to a new pod
	JoinsNote    = "drover.dev/joins"    // the UID of an owner that may create no pod meanwhile
	MoveNote     = "drover.dev/move"
	ArrivalNote  = "drover.dev/arrival"
	OutcomeNote  = "drover.dev/outcome"
	FindingsNote = "drover.dev/findings"
	affinityNote = "drover.dev/affinity" // the node affinity before drover-kube added to it
)

// Gate is the condition that keeps a replacement out of its Services until it runs.
const Gate core.PodConditionType = "drover.dev/arrived"

// Request says why and where a pod moves. It is copied from hop to hop.
type Request struct {
	Evicted bool   `json:"evicted,omitempty"`
	To      string `json:"to,omitempty"` // "" leaves the node to the scheduler
	// From and Name are the node and the name that the pod had then.
	From string `json:"from"`
	Name string `json:"name"`
	// Owners and Hash, a ReplicaSet's label, are what its last replacement gets.
	Owners []meta.OwnerReference `json:"owners,omitempty"`
	Hash   string                `json:"hash,omitempty"`
	Pauses Pauses                `json:"pauses_ns,omitempty"`
	Copies bool                  `json:"copies,omitempty"` // it has claims that are copied
}

// Pauses has an entry for each finished hop: the longest pause among the pod's containers.
type Pauses []time.Duration

func (all Pauses) String() string {
	var each []string
	for _, d := range all {
		each = append(each, d.Round(time.Millisecond).String())
	}
	if len(all) == 1 {
		return "a pause of " + each[0]
	}
	return "pauses of " + strings.Join(each, ", ")
}

// KeepsName reports whether the last replacement has the pod's name. No two pods can, so it stops over under another one.
// A pod with copied claims needs the stopover anyway, for their names.
func (r Request) KeepsName() bool { return r.Copies || r.Hash == "" && !r.OfJob() }

// Attempts is how often a hop is tried before the pod is given up.
const Attempts = 3

// Move is the annotation of a pod that is Leaving.
type Move struct {
	Request
	Since time.Time `json:"since"` // when this attempt may begin
	// Attempt counts the failed attempts, and Failure says why the last one failed.
	Attempt int    `json:"attempt,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Back sends a stopover to Request.From, because only the node that it is on can take the pod.
	Back bool      `json:"back,omitempty"`
	Next types.UID `json:"next,omitempty"` // this attempt's replacement
	// Anywhere leaves the names of unfit nodes out of the replacement's rules; see Nodes.Avoid.
	Anywhere bool `json:"anywhere,omitempty"`

	// Began is when a stopover got the trees. It is Stuck once it has failed to move on for a while.
	Began time.Time `json:"began,omitzero"`
	Stuck bool      `json:"stuck,omitempty"`
	// Asked is the time of the last request to evict a stuck stopover. It is GivenUp if it has failed again since.
	Asked   time.Time `json:"asked,omitzero"`
	GivenUp bool      `json:"given_up,omitempty"`
}

// Arrival is the annotation of a pod that is Arriving.
type Arrival struct {
	Request
	Replaces types.UID `json:"replaces"`
	// Ordered is set before the migration is asked for, Failure before the pod is given up, and Done once it is the only copy.
	Ordered bool     `json:"ordered,omitempty"`
	Failure *Failure `json:"failure,omitempty"`
	Done    bool     `json:"done,omitempty"`
	// At is when it became Done, and then when it became Owned.
	At    time.Time `json:"at,omitzero"`
	Owned bool      `json:"owned,omitempty"`
	// ID is the attempt's, which its new claims have too.
	ID string `json:"id,omitempty"`
	// Avoids says that its rules name Nodes.Avoid, and Unready that the pod was not ready before its pause.
	Avoids  bool `json:"avoids,omitempty"`
	Unready bool `json:"unready,omitempty"`
}

// Failure says why an attempt was given up.
type Failure struct {
	Why     string    `json:"why"`
	At      time.Time `json:"at"`
	NoPlace bool      `json:"no_place,omitempty"` // the scheduler has found no node
	Reason  string    `json:"reason,omitempty"`   // one of Reasons
	// Occupied says that a new volume has somebody else's files, and so must not be deleted with its claim.
	Occupied bool `json:"occupied,omitempty"`
}

// Outcome is the annotation of a pod whose move is over.
type Outcome struct {
	Evicted bool      `json:"evicted,omitempty"`
	Name    string    `json:"name"` // Request.Name
	At      time.Time `json:"at"`
	// Stays says why it has not moved, or is "".
	Stays  string `json:"stays,omitempty"`
	Pauses Pauses `json:"pauses_ns,omitempty"`
}

// Read returns an annotation of a pod, or the zero value if it has none that parses.
func Read[T any](p *core.Pod, note string) (v T) {
	if json.Unmarshal([]byte(p.Annotations[note]), &v) != nil {
		return *new(T)
	}
	return v
}

// Text encodes a value for an annotation.
func Text(v any) string {
	b, _ := json.Marshal(v) // these types cannot fail
	return string(b)
}

// NewMove returns the annotation that makes a pod leave.
func NewMove(p *core.Pod, to string, evicted bool, now time.Time) Move {
	m := Move{Request: Request{Evicted: evicted, To: to, From: p.Spec.NodeName, Name: p.Name, Owners: p.OwnerReferences}, Since: now}
	if m.ownerKind() == replicaSet {
		m.Hash = p.Labels[hashLabel]
	}
	return m
}

// Marks returns the patch of a pod's metadata that sets its role, and notes by their names. "" and nil remove them.
func Marks(role Role, notes map[string]any) map[string]any {
	labels, texts := map[string]any{RoleLabel: nil}, map[string]any{}
	if role != "" {
		labels[RoleLabel] = role
	} else {
		labels[LeavesLabel], labels[CopiedLabel], texts[ReservesNote], texts[JoinsNote] = nil, nil, nil, nil
	}
	for name, v := range notes {
		if texts[name] = nil; v != nil {
			texts[name] = Text(v)
		}
	}
	return map[string]any{"labels": labels, "annotations": texts}
}

// IsStopover reports whether a pod only has the tree until another can get the name that it had.
func IsStopover(p *core.Pod) bool { return p.Annotations[ReservesNote] != "" }

// IsOpen reports whether a replacement has passed its Gate.
func IsOpen(p *core.Pod) bool { return Condition(p, Gate).Status == core.ConditionTrue }

// Condition returns a pod's condition of the given type, or the zero value.
func Condition(p *core.Pod, kind core.PodConditionType) core.PodCondition {
	for _, c := range p.Status.Conditions {
		if c.Type == kind {
			return c
		}
	}
	return core.PodCondition{}
}

// HasEnded reports whether a pod is being deleted, or will never run again.
func HasEnded(p *core.Pod) bool {
	return p.DeletionTimestamp != nil || p.Status.Phase == core.PodFailed || p.Status.Phase == core.PodSucceeded
}
