package controller

import (
	"cmp"
	"context"
	"slices"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/claims"
	"drover/cmd/drover-kube/internal/pods"
	"drover/coordinator/api"
)

// hop is one step's knowledge of a pod and its replacement.
type hop struct {
	*Controller
	View
	ns       *core.Namespace  // nil if it is gone
	drover   api.Calls        // nil if none answers
	names    []string         // of its workloads
	underWay api.Migration    // one of theirs, unless all have ended
	copied   []claims.Mounted // the old pod's, while it has no replacement
}

// pod returns the pod that gets the hop's events.
func (h hop) pod() *core.Pod { return cmp.Or(h.Old, h.New) }

func (h hop) key() string { return pods.Key(h.pod()) }

// completeView adds what the next decision needs from drover and Kubernetes to a view.
func (c *Controller) completeView(ctx context.Context, v View) (h hop, err error) {
	h = hop{Controller: c, View: v}
	if h.ns, err = FindObject[core.Namespace](ctx, c.Kube, "/api/v1/namespaces/"+h.pod().Namespace); err != nil {
		return h, err
	}
	h.NamespaceEnds, h.Turn = h.ns != nil && h.ns.DeletionTimestamp != nil, c.turns.since(h.key())
	if v.New != nil {
		h.names = pods.Names(v.New, string(v.New.UID))
	} else if m := pods.Read[pods.Move](v.Old, pods.MoveNote); m.Next != "" {
		h.names = pods.Names(v.Old, string(m.Next))
	} else if h.Now = time.Now(); h.Now.Before(m.Since) {
		return h, nil
	} else if h, err = h.checked(ctx); err != nil {
		return h, err
	}
	const within = 5 * time.Second
	asking, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if h.drover, err = c.findCoordinator(asking); err == nil {
		h.Record, h.underWay, err = recordOf(asking, h.drover, h.names)
	}
	h.Now = time.Now()
	if failing, refused := c.outage.note(h.Now, err); err != nil {
		h.Record = Record{Why: unasked(err).Error(), Failing: failing, Refused: refused}
	}
	if v.Old == nil || v.New == nil || h.Record.State != NotBegun || pods.Read[pods.Arrival](v.New, pods.ArrivalNote).Ordered {
		return h, nil
	}
	h.Place, err = h.place(ctx)
	return h, err
}

// checked adds what counts for a pod without a replacement.
func (h hop) checked(ctx context.Context) (_ hop, err error) {
	if h.Refusals, h.copied, err = h.checkPod(ctx, h.Old, h.ns); err != nil || h.Old.Spec.NodeName == "" {
		return h, err
	}
	node, err := FindObject[core.Node](ctx, h.Kube, "/api/v1/nodes/"+h.Old.Spec.NodeName)
	h.NodeGone = node == nil || hasTaint(node, core.TaintNodeOutOfService)
	return h, err
}

// checkPod returns why a pod cannot move, as far as the API tells, and the claims that a move would copy.
func (c *Controller) checkPod(ctx context.Context, p *core.Pod, ns *core.Namespace) ([]pods.Refusal, []claims.Mounted, error) {
	if p.Spec.NodeName == "" {
		return []pods.Refusal{{Reason: pods.ByPod, Why: "it has no node yet"}}, nil, nil
	}
	if bad := pods.BadLabel(p, ns); bad != "" {
		return []pods.Refusal{{Reason: pods.ByPod, Why: bad}}, nil, nil
	}
	copied, err := c.copiedClaims(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	owned, err := c.checkOwnedClaims(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	refusals, err := c.checkClaims(ctx, p, copied)
	return slices.Concat(pods.Refusals(p, ns), owned, refusals), copied, err
}
