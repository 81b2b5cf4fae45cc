package claims

import (
	"slices"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

// Family is all that stands for one original claim.
type Family struct {
	Now    time.Time
	Marked []*Claim   // those with a State
	Named  *Claim     // the one with the original name, or nil
	Pods   []core.Pod // of the namespace, read after the claims
}

// Kind says what a Step does with its claim.
type Kind string

// The kinds of Step. Each may be repeated.
const (
	Wait    Kind = ""
	Discard Kind = "discard" // it has nothing that is needed
	Resolve Kind = "resolve" // it is Filling, and has lost its pod: ask drover's record
	Retire  Kind = "retire"  // the original of this Current claim is deleted, and its volume retained
	Create  Kind = "create"  // it has the original name, and asks for the volume with the data
	Bind    Kind = "bind"    // the volume that it asks for is taken from the stopover's claim
	Settle  Kind = "settle"  // it has the data and the original name, and becomes an ordinary claim
)

// Step is one change.
type Step struct {
	Kind  Kind
	Claim *Claim
}

// podWithin is how long after its claims a replacement may be created.
const podWithin = 20 * time.Second

// Next returns the step that the claims need, apart from those that a hop takes.
func (f Family) Next() Step {
	var newest *Claim
	hopping := false
	for _, c := range f.Marked {
		users := Users(c.Name, f.Pods)
		switch state := StateOf(c); {
		case c.DeletionTimestamp != nil && len(users) == 0 && slices.Contains(c.Finalizers, InUse) && f.Now.Sub(c.DeletionTimestamp.Time) > 2*time.Second:
			return Step{Discard, c}
		case c.DeletionTimestamp != nil:
		case state == Empty && len(users) == 0 && f.Now.Sub(c.CreationTimestamp.Time) > podWithin:
			return Step{Discard, c}
		case state == Filling && !slices.ContainsFunc(users, func(p *core.Pod) bool { return pods.RoleOf(p) == pods.Arriving }):
			return Step{Resolve, c}
		case state != Current:
			hopping = true
		case newest == nil || NoteOf(c).Hop > NoteOf(newest).Hop:
			newest = c
		}
	}
	if newest == nil {
		return Step{}
	}
	return f.around(newest, hopping)
}

// InUse is the finalizer that keeps a claim while any pod names it, even one that has ended.
const InUse = "kubernetes.io/pvc-protection"

// around is Next once a claim is known to have the data, unless a hop is under way.
func (f Family) around(newest *Claim, hopping bool) Step {
	n := NoteOf(newest)
	if newest.Status.Phase != core.ClaimBound {
		return Step{Bind, newest}
	}
	for _, c := range f.Marked {
		if StateOf(c) == Current && NoteOf(c).Hop < n.Hop && c.DeletionTimestamp == nil {
			return Step{Discard, c}
		}
	}
	switch {
	case hopping:
		return Step{}
	case newest.Name == n.Original.Name:
		return Step{Settle, newest}
	case len(Users(newest.Name, f.Pods)) > 0 || slices.ContainsFunc(f.Marked, func(c *Claim) bool { return c.Name == n.Original.Name }):
		return Step{}
	case f.Named != nil:
		return Step{Retire, newest}
	}
	heir := like(newest, Current, Note{Original: n.Original, Hop: n.Hop + 1})
	heir.Spec.VolumeName, heir.Annotations[chosenNote] = newest.Spec.VolumeName, "yes"
	return Step{Create, heir}
}
