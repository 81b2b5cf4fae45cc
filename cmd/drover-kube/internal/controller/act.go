package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"drover/client"
	"drover/cmd/drover-kube/internal/decide"
	"drover/cmd/drover-kube/internal/kapi"
	"drover/cmd/drover-kube/internal/pods"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

type notes = map[string]any

// act carries out a step.
func (h hop) act(ctx context.Context, a decide.Action) error {
	switch a.Kind {
	case decide.Wait:
		h.warn(ctx, cmp.Or(h.Old, h.New), "MoveWaits", a.Why)
	case decide.AskPerson:
		h.warn(ctx, cmp.Or(h.Old, h.New), "MoveNeedsAPerson", a.Why+"; see docs/kubernetes.md")
	case decide.NoteMove:
		if a.Move.Back && a.Why != "" {
			h.event(ctx, h.Old, core.EventTypeNormal, "Moving", "no third node takes it, so it comes back to "+h.Old.Spec.NodeName+" by way of "+a.Move.From)
		} else {
			h.warn(ctx, h.Old, "MoveRetried", a.Why)
		}
		return h.Kube.Mark(ctx, h.Old, pods.Marks(pods.Leaving, notes{pods.MoveNote: a.Move}))
	case decide.Stay:
		return h.stay(ctx, a.Why)
	case decide.Create:
		return h.create(ctx, a.Move)
	case decide.NoteNew:
		return h.Kube.Mark(ctx, h.New, pods.Marks(pods.Arriving, notes{pods.ArrivalNote: a.Arrival}))
	case decide.Adopt:
		return h.adopt(ctx, a.Arrival)
	case decide.Migrate:
		return h.migrate(ctx)
	case decide.Release:
		return release(ctx, h.drover, h.names...)
	default:
		return h.conclude(ctx, a)
	}
	return nil
}

// conclude carries out a step that follows a verdict.
func (h hop) conclude(ctx context.Context, a decide.Action) error {
	const deletionCost = "controller.kubernetes.io/pod-deletion-cost"
	switch a.Kind {
	case decide.Open:
		open := core.PodCondition{Type: pods.Gate, Status: core.ConditionTrue, LastTransitionTime: meta.Now()}
		patch := kapi.Object{"metadata": kapi.Object{"uid": h.New.UID}, "status": kapi.Object{"conditions": []core.PodCondition{open}}}
		return h.Kube.Patch(ctx, kapi.Path(h.New)+"/status", patch)
	case decide.Handover:
		if h.Old != nil && !a.Arrival.KeepsName() { // or its ReplicaSet may delete a third pod for the one too many
			patch := kapi.Object{"uid": h.Old.UID, "annotations": kapi.Object{deletionCost: "-2147483647"}}
			if err := kapi.IgnoreMissing(h.Kube.Patch(ctx, kapi.Path(h.Old), kapi.Object{"metadata": patch})); err != nil {
				return err
			}
		}
		return h.Kube.Mark(ctx, h.New, pods.Handover(h.New, a.Arrival))
	case decide.DropOld:
		return h.drop(ctx, h.Old)
	case decide.DropNew:
		return h.drop(ctx, h.New)
	}
	return h.finish(ctx, a)
}

// finish ends a hop: one migration from a pod into its replacement. With decide.Continue, another hop follows.
func (h hop) finish(ctx context.Context, a decide.Action) error {
	if h.Record.Adopted {
		h.failed(ctx, "release the containers of "+h.New.Name, release(ctx, h.drover, h.names...)) // sweep tries again
	}
	if a.Kind == decide.Continue {
		return h.Kube.Mark(ctx, h.New, pods.Marks(pods.Leaving, notes{pods.MoveNote: a.Move, pods.ArrivalNote: nil, workload.PodAnnotation: nil}))
	}
	from := a.Arrival
	h.event(ctx, h.New, core.EventTypeNormal, "Moved", fmt.Sprintf("it has moved live from %s on %s, with %s", from.Name, from.From, from.Pauses))
	outcome := pods.Outcome{Evicted: from.Evicted, Name: from.Name, At: h.Now, Pauses: from.Pauses}
	return h.Kube.Mark(ctx, h.New, pods.Marks("", notes{pods.OutcomeNote: outcome, pods.ArrivalNote: nil, workload.PodAnnotation: nil}))
}

// drop deletes a pod that has no tree. If its replacement is a stopover, a temporary pod that holds the tree until the
// original name is free, drop first checks that this name is reserved.
func (h hop) drop(ctx context.Context, p *core.Pod) error {
	if p == h.Old && h.New != nil && pods.IsStopover(h.New) {
		if err := h.checkReserved(ctx); err != nil {
			return err
		}
	}
	if err := h.Kube.Mark(ctx, p, pods.Marks(pods.Left, nil)); err != nil {
		return err
	}
	return h.Kube.Delete(ctx, p)
}

// checkReserved fails unless the guard policy refuses another pod with the name that the stopover is to get.
func (h hop) checkReserved(ctx context.Context) error {
	other := h.New.DeepCopy()
	other.ObjectMeta = meta.ObjectMeta{Name: h.New.Annotations[pods.ReservesNote]}
	if err := h.Kube.Try(ctx, kapi.In(h.New.Namespace, "pods"), other); err == nil || !strings.Contains(err.Error(), "drover has reserved this name") {
		const why = "the policy drover-guard does not reserve its name: apply drover-kube's manifest"
		h.warn(ctx, h.Old, "MoveWaits", why)
		return errs.New(errs.Conflict, "%s: %v", why, err)
	}
	return nil
}

func (h hop) stay(ctx context.Context, why string) error {
	m, what := pods.Read[pods.Move](h.Old, pods.MoveNote), "it cannot move live: "
	ns, err := kapi.Find[core.Namespace](ctx, h.Kube, "/api/v1/namespaces/"+h.Old.Namespace)
	if err != nil {
		return err
	}
	if m.Evicted && pods.Setting(pods.LiveLabel, h.Old, ns) != "only" {
		what = "it is evicted as usual, because " + what
	}
	h.warn(ctx, h.Old, "NotMoved", what+why)
	outcome := pods.Outcome{Evicted: m.Evicted, Name: h.Old.Name, At: h.Now, Stays: pods.Plain(why)}
	return h.Kube.Mark(ctx, h.Old, pods.Marks("", notes{pods.OutcomeNote: outcome, pods.MoveNote: nil}))
}

func (h hop) create(ctx context.Context, m pods.Move) error {
	unfit, err := h.unfitNodes(ctx, h.drover)
	if err != nil {
		return err
	}
	for _, node := range []string{h.Old.Spec.NodeName, m.To} {
		if why := unfit[node]; why != "" {
			return h.act(ctx, decide.Refused(h.View, "node "+node+" "+why))
		}
	}
	next := pods.Replacement(h.Old, m, slices.Sorted(maps.Keys(unfit)))
	switch err := h.Kube.Create(ctx, kapi.In(h.Old.Namespace, "pods"), next); {
	case apierrors.IsAlreadyExists(err): // the last pod of that name is still being deleted
		if h.Now.Sub(m.Since) > sweepEvery {
			h.warn(ctx, h.Old, "MoveWaits", "another pod still has the name "+next.Name)
		}
		return nil
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return h.act(ctx, decide.Refused(h.View, "its replacement is refused: "+err.Error()))
	case err != nil:
		return err
	}
	h.event(ctx, h.Old, core.EventTypeNormal, "Moving", "drover moves it live, into the pod "+next.Name)
	return nil
}

// refused gives the attempt up if drover has refused it for good, and returns any other error.
func (h hop) refused(ctx context.Context, err error) error {
	if err == nil || client.Transient(err) {
		return err
	}
	return h.act(ctx, decide.Failed(h.View, strings.TrimSuffix(err.Error()+": "+errs.NextOf(err), ": ")))
}

func (h hop) adopt(ctx context.Context, ordered pods.Arrival) error {
	ns, err := kapi.Find[core.Namespace](ctx, h.Kube, "/api/v1/namespaces/"+h.Old.Namespace)
	if err != nil {
		return err
	}
	all, err := h.drover.Workloads(ctx)
	if err != nil {
		return err
	}
	for _, w := range all { // an earlier hop may have left some
		if uid, _ := w.Spec.PodContainer(); uid != "" && !slices.Contains(h.names, w.Name) && slices.Contains([]string{uid, w.Spec.Pod.Next}, string(h.Old.UID)) {
			if w.Migration != "" {
				h.warn(ctx, h.Old, "MoveWaits", "an earlier migration has not ended; see drover explain "+string(w.Migration))
				return errs.New(errs.Conflict, "migration %s has not ended", w.Migration)
			}
			if err := release(ctx, h.drover, w.Name); err != nil {
				return err
			}
		}
	}
	host := hostOf(h.Old.Spec.NodeName)
	for _, spec := range pods.Specs(h.Old, h.New, ns) {
		if !slices.ContainsFunc(all, func(w api.Workload) bool { return w.Name == spec.Name }) {
			if _, err := h.drover.Run(ctx, api.RunRequest{Spec: spec, Host: host, Labels: client.Labels{sourceLabel: host}}); err != nil {
				return h.refused(ctx, err)
			}
		}
	}
	return h.act(ctx, decide.Action{Kind: decide.NoteNew, Arrival: ordered})
}

func (h hop) migrate(ctx context.Context) error {
	req := api.MigrateRequest{Workload: h.names[0], To: hostOf(h.New.Spec.NodeName)}
	if len(h.names) > 1 {
		req.Set = &api.SetRequest{With: h.names[1:]}
	}
	m, err := h.drover.Migrate(ctx, req)
	if err == nil {
		h.event(ctx, h.Old, core.EventTypeNormal, "Copying", fmt.Sprintf("it is copied to %s while it runs; see drover show %s", h.New.Spec.NodeName, m.ID))
	}
	return h.refused(ctx, err)
}

func (c *Controller) warn(ctx context.Context, p *core.Pod, reason, message string) {
	c.event(ctx, p, core.EventTypeWarning, reason, message)
}

// event adds a Kubernetes event to a pod, unless the message is "" or repeats the pod's last event. A failure is only
// logged.
func (c *Controller) event(ctx context.Context, p *core.Pod, kind, reason, message string) {
	message = pods.Plain(message)
	c.mu.Lock()
	fresh := message != "" && c.said[p.UID] != message
	if fresh {
		c.said[p.UID] = message
	}
	c.mu.Unlock()
	if !fresh {
		return
	}
	now := meta.Now()
	err := c.Kube.Create(ctx, kapi.In(p.Namespace, "events"), core.Event{
		ObjectMeta:     meta.ObjectMeta{Name: fmt.Sprintf("%.200s.%x", p.Name, now.UnixNano())},
		InvolvedObject: core.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: p.UID},
		Type:           kind, Reason: reason, Message: message, Source: core.EventSource{Component: "drover"}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
	})
	c.Log.Info(message, "pod", p.Namespace+"/"+p.Name, "reason", reason, "error", err)
}
