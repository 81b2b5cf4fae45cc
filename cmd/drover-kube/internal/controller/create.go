package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"drover/client"
	"drover/cmd/drover-kube/internal/pods"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// create creates the replacement, when it is the pod's turn.
func (h hop) create(ctx context.Context, m pods.Move) error {
	if has, err := h.awaitTurn(ctx); !has {
		return err
	}
	all, err := h.nodes(ctx)
	if err != nil {
		return err
	}
	m.Copies = len(h.copied) > 0
	unfit, err := unfitNodes(ctx, h.drover, all...)
	if err != nil {
		return err
	}
	for _, node := range []string{h.Old.Spec.NodeName, m.Target()} {
		if why := unfit[node]; why != "" {
			return h.act(ctx, Refused(h.View, pods.ByNoNode, "node "+node+" "+why))
		}
	}
	nodes := pods.Survey(h.Old, m, all, unfit)
	switch {
	case len(nodes.Open) == 0 && h.MayReturn():
		return h.act(ctx, Return(h.View))
	case m.Back && !h.Anchored:
		return h.act(ctx, Refused(h.View, pods.ByNoNode, "its anchor on "+m.From+" is gone"))
	case nodes.Own && h.Old.Labels[pods.LeavesLabel] != string(h.Old.UID):
		return h.Kube.Mark(ctx, h.Old, Object{"labels": Object{pods.LeavesLabel: h.Old.UID}})
	}
	if why := h.wastesVolumes(ctx, m); why != "" {
		return h.act(ctx, Refused(h.View, pods.ByDrover, why))
	}
	next := pods.Replacement(h.Old, m, nodes)
	err = h.whileCopied(ctx, func() error {
		if err := h.createClaims(ctx, next); err != nil {
			return err
		}
		return h.Kube.Create(ctx, InNamespace(h.Old.Namespace, "pods"), next)
	})
	if err != nil {
		return h.notCreated(ctx, m, err)
	}
	h.event(ctx, h.Old, core.EventTypeNormal, "Moving", "drover moves it live, into the pod "+next.Name)
	return nil
}

// notCreated handles the error with which a replacement, or one of its claims, was refused.
func (h hop) notCreated(ctx context.Context, m pods.Move, err error) error {
	taken := apierrors.IsAlreadyExists(err) || errs.KindOf(err) == errs.Conflict
	switch waited := h.Now.Sub(m.Since); {
	case taken && waited < sweepEvery: // the last one of that name is still being deleted
		return nil
	case strings.Contains(err.Error(), "exceeded quota") && waited < nodeWithin && h.othersArrive(ctx):
		return h.act(ctx, Action{Kind: Wait, Usual: true, Why: "it waits until other moves have left room in the namespace's quota"})
	case taken, apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return h.act(ctx, Refused(h.View, pods.ByReplacement, "its replacement is refused: "+err.Error()))
	}
	return err
}

// othersArrive reports whether the namespace has replacements, or may.
func (h hop) othersArrive(ctx context.Context) bool {
	list, err := GetObject[core.PodList](ctx, h.Kube, InNamespace(h.Old.Namespace, "pods"), "labelSelector", pods.RoleLabel+"="+string(pods.Arriving))
	return err != nil || len(list.Items) > 0
}

// refused gives the attempt up if drover has refused it for good, and returns any other error.
func (h hop) refused(ctx context.Context, err error) error {
	if err == nil || client.Transient(err) {
		return err
	}
	failed := Failed(h.View, pods.ByDrover, strings.TrimSuffix(err.Error()+": "+errs.NextOf(err), ": "))
	failed.Arrival.Failure.Occupied = errs.Has(err, errs.VolumeNotEmpty)
	return h.act(ctx, failed)
}

func (h hop) adopt(ctx context.Context, ordered pods.Arrival) error {
	if has, err := h.awaitTurn(ctx); !has {
		return err
	}
	copies, err := h.copies(ctx)
	if err != nil {
		return h.volumeFailed(ctx, err)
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
	for _, spec := range pods.Specs(h.Old, h.New, h.ns, copies) {
		if !slices.ContainsFunc(all, func(w api.Workload) bool { return w.Name == spec.Name }) {
			if _, err := h.drover.Run(ctx, api.RunRequest{Spec: spec, Host: host, Labels: client.Labels{sourceLabel: host}}); err != nil {
				return h.refused(ctx, err)
			}
		}
	}
	return h.act(ctx, Action{Kind: NoteNew, Arrival: ordered})
}

func (h hop) migrate(ctx context.Context) error {
	if err := h.fillClaims(ctx); err != nil {
		return h.volumeFailed(ctx, err)
	}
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
