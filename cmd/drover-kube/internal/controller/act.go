package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

type notes = map[string]any

// act carries out a step.
func (h hop) act(ctx context.Context, a Action) error {
	switch a.Kind {
	case Wait, AskPerson:
		h.wait(ctx, a)
		return nil
	case NoteMove:
		return h.noteMove(ctx, a)
	case Stay:
		return h.stay(ctx, a)
	case Create:
		return h.create(ctx, a.Move)
	case NoteNew:
		return h.Kube.Mark(ctx, h.New, pods.Marks(pods.Arriving, notes{pods.ArrivalNote: a.Arrival}))
	case Adopt:
		return h.adopt(ctx, a.Arrival)
	case Hold:
		return h.Kube.SetConditions(ctx, h.Old, pods.Hold(h.Now))
	case Migrate:
		return h.migrate(ctx)
	case Withdraw:
		return h.Kube.SetConditions(ctx, h.Old, pods.Withdraw(h.Old, h.Now))
	case Release:
		return release(ctx, h.drover, h.names...)
	case EvictOld:
		return h.evict(ctx, a.Why)
	case LetGo:
		return errors.Join(h.letGo(ctx, h.Old), h.letGo(ctx, h.New))
	}
	return h.conclude(ctx, a)
}

// conclude carries out a step that follows a verdict.
func (h hop) conclude(ctx context.Context, a Action) error {
	switch a.Kind {
	case Reinstate:
		return h.Kube.SetConditions(ctx, h.Old, pods.Reinstate(h.Old, h.Now))
	case Open:
		return h.Kube.SetConditions(ctx, h.New, pods.Open(h.Now))
	case Arrive:
		if err := h.eachNewClaim(ctx, h.makeCurrent); err != nil {
			return err
		}
		return h.Kube.Mark(ctx, h.New, pods.Arrived(a.Arrival))
	case Handover:
		return h.handOver(ctx, a.Arrival)
	case Joined:
		return h.Kube.Mark(ctx, h.New, pods.Marks(pods.Arriving, notes{pods.JoinsNote: nil}))
	case Report:
		return h.Kube.Mark(ctx, h.Old, pods.Handover(a.Move.Request, pods.Marks(pods.Leaving, notes{pods.MoveNote: a.Move})))
	case DropOld:
		return h.dropOld(ctx)
	case DropNew:
		if err := h.discardNewClaims(ctx, a.Occupied || wasOccupied(a.Why)); err != nil {
			return err
		}
		return h.drop(ctx, h.New)
	}
	return h.finish(ctx, a)
}

// wait says why a hop waits, if it is for more than a moment. Other moves get its turn then.
func (h hop) wait(ctx context.Context, a Action) {
	switch {
	case a.Why == "":
		return
	case a.Kind == AskPerson:
		h.warn(ctx, h.pod(), "MoveNeedsAPerson", a.Why+"; see docs/kubernetes.md")
	case a.Usual:
		h.event(ctx, h.pod(), core.EventTypeNormal, "Waiting", a.Why)
	default:
		h.warn(ctx, h.pod(), "MoveWaits", a.Why)
	}
	h.turns.end(h.key())
	wait.Sleep(ctx, time.Second)
}

func (h hop) noteMove(ctx context.Context, a Action) error {
	if err := h.Kube.Mark(ctx, h.Old, pods.Marks(pods.Leaving, notes{pods.MoveNote: a.Move})); err != nil {
		return err
	}
	switch {
	case a.Reason == "":
		h.event(ctx, h.Old, core.EventTypeNormal, "Moving", a.Why)
		return nil
	case a.Move.Stuck:
		h.warn(ctx, h.Old, "MoveWaits", "it cannot get its name back: "+a.Why)
	default:
		h.warn(ctx, h.Old, "MoveRetried", a.Why)
	}
	h.turns.end(h.key())
	h.Metrics.Retried(a.Reason)
	return nil
}

// finish ends a hop: one migration from a pod into its replacement. With Continue, another hop follows.
func (h hop) finish(ctx context.Context, a Action) error {
	if h.Record.Adopted {
		h.failed(ctx, "release the containers of "+h.New.Name, release(ctx, h.drover, h.names...)) // sweep tries again
	}
	if a.Kind == Continue {
		return h.Kube.Mark(ctx, h.New, pods.Marks(pods.Leaving, notes{pods.MoveNote: a.Move, pods.ArrivalNote: nil, workload.PodAnnotation: nil}))
	}
	from := a.Arrival
	h.event(ctx, h.New, core.EventTypeNormal, "Moved", fmt.Sprintf("it has moved live from %s on %s, with %s", from.Name, from.From, from.Pauses))
	outcome := pods.Outcome{Evicted: from.Evicted, Name: from.Name, At: h.Now, Pauses: from.Pauses}
	err := h.Kube.Mark(ctx, h.New, pods.Marks("", notes{pods.OutcomeNote: outcome, pods.ArrivalNote: nil, workload.PodAnnotation: nil}))
	if err == nil {
		h.Metrics.Moved(from.Pauses)
	}
	return err
}

// drop deletes a pod that has no tree.
func (h hop) drop(ctx context.Context, p *core.Pod) error {
	if err := h.Kube.Mark(ctx, p, pods.Leave(p)); err != nil {
		return err
	}
	return h.Kube.Delete(ctx, p)
}

// dropOld deletes the old pod, once nobody can fill its place, and its node will not look empty too early.
func (h hop) dropOld(ctx context.Context) error {
	if h.New == nil {
		return h.drop(ctx, h.Old)
	}
	a := pods.Read[pods.Arrival](h.New, pods.ArrivalNote)
	if err := h.checkGuard(ctx, a); err != nil {
		if h.Now.Sub(a.At) > sweepEvery { // the API server needs a moment to see the marks
			h.wait(ctx, Action{Why: err.Error()})
		}
		return err
	}
	if pods.IsStopover(h.New) && !pods.IsStopover(h.Old) && !h.Anchored {
		if err := h.createAnchor(ctx); err != nil {
			return err
		}
	}
	if !pods.IsStopover(h.New) && !a.Owned {
		if early, err := h.isScaledToZero(ctx, h.New.Namespace, a.Request); err != nil {
			return err
		} else if early { // it cannot choose the wrong pod, and its Deployment must never see none
			a.At, a.Owned = h.Now, true
			return h.handOver(ctx, a)
		}
	}
	return h.drop(ctx, h.Old)
}

// handOver gives the replacement to the pod's owners.
func (h hop) handOver(ctx context.Context, a pods.Arrival) error {
	h.turns.end(h.key())
	return h.Kube.Mark(ctx, h.New, pods.Handover(a.Request, pods.Marks(pods.Arriving, notes{pods.ArrivalNote: a})))
}

// createAnchor creates it beside the old pod, or else in drover-kube's namespace, which has no quota. If both refuse it,
// the stopover needs a third node.
func (h hop) createAnchor(ctx context.Context) error {
	for _, ns := range []string{h.Old.Namespace, h.Namespace} {
		switch err := h.Kube.Create(ctx, InNamespace(ns, "pods"), pods.NewAnchor(h.Old)); {
		case apierrors.IsAlreadyExists(err):
			return nil
		case !apierrors.IsForbidden(err) && !apierrors.IsInvalid(err) && !apierrors.IsBadRequest(err):
			return err
		}
	}
	return nil
}

// checkGuard fails unless the policy drover-guard refuses another pod in the place of the old one.
func (h hop) checkGuard(ctx context.Context, a pods.Arrival) error {
	other := h.New.DeepCopy()
	other.ObjectMeta = meta.ObjectMeta{Name: h.New.Annotations[pods.ReservesNote], GenerateName: "drover-", Labels: other.Labels}
	delete(other.Labels, pods.RoleLabel)
	if other.Spec.EphemeralContainers = nil; a.Joins() { // that mark is the later one
		other.Name, other.OwnerReferences = "", a.Owners
	} else if other.Name == "" {
		return nil
	}
	if err := h.Kube.Try(ctx, InNamespace(h.New.Namespace, "pods"), other); err == nil || !strings.Contains(err.Error(), "drover has reserved this") {
		return errs.New(errs.Conflict, "the policy drover-guard does not reserve its place (%v): apply drover-kube's manifest", err)
	}
	return nil
}

func (h hop) stay(ctx context.Context, a Action) error {
	m, what := pods.Read[pods.Move](h.Old, pods.MoveNote), "it cannot move live: "
	cold := m.Evicted && pods.Setting(pods.LiveLabel, h.Old, h.ns) != "only" && a.Reason != pods.ByEnd
	if cold {
		what = "it is evicted as usual, because " + what
	}
	h.warn(ctx, h.Old, "NotMoved", what+a.Why)
	outcome := pods.Outcome{Evicted: m.Evicted, Name: h.Old.Name, At: h.Now, Stays: pods.Plain(a.Why)}
	err := h.Kube.Mark(ctx, h.Old, pods.Marks("", notes{pods.OutcomeNote: outcome, pods.MoveNote: nil}))
	if err == nil {
		h.Metrics.NotMoved(a.Reason, cold)
	}
	return err
}

// evict evicts a stopover as a drain would, which knows it by another name. It keeps its role until it has ended.
func (h hop) evict(ctx context.Context, why string) error {
	if err := h.Kube.Evict(ctx, h.Old); err != nil {
		h.wait(ctx, Action{Why: "it cannot move on, and its eviction is refused: " + err.Error()})
		return err
	}
	h.warn(ctx, h.Old, "NotMoved", "it is evicted as usual, because it cannot move live: "+why)
	h.Metrics.NotMoved(pods.ByReplacement, true)
	return nil
}

// letGo leaves a pod, which may be nil, to the deletion of its namespace.
func (h hop) letGo(ctx context.Context, p *core.Pod) error {
	if p == nil {
		return nil
	}
	return ignoreMissing(h.Kube.Mark(ctx, p, pods.Marks("", nil)))
}
