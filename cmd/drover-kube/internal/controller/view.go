package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/decide"
	"drover/cmd/drover-kube/internal/kapi"
	"drover/cmd/drover-kube/internal/pods"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// hop is one step's knowledge of a pod and its replacement.
type hop struct {
	*Controller
	decide.View
	drover api.Calls // nil if none answers
	names  []string  // of its workloads
}

// completeView adds what the next decision needs from drover and Kubernetes to a view.
func (c *Controller) completeView(ctx context.Context, v decide.View) (h hop, err error) {
	h = hop{Controller: c, View: v}
	if v.New != nil {
		h.names = pods.Names(v.New, string(v.New.UID))
	} else if next := pods.Read[pods.Move](v.Old, pods.MoveNote).Next; next != "" {
		h.names = pods.Names(v.Old, string(next))
	} else if h.Refusals, h.NodeGone, err = c.checkPod(ctx, v.Old); err != nil {
		return h, err
	}
	const within = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if h.drover, err = c.findCoordinator(ctx); err == nil {
		h.Record, err = recordOf(ctx, h.drover, h.names)
	}
	if h.Now = time.Now(); err != nil {
		h.Record = decide.Record{Why: unasked(err).Error(), Forbidden: errs.KindOf(err) == errs.Forbidden}
	}
	return h, nil
}

// unasked explains the failure of a call to drover's cluster.
func unasked(err error) error {
	if errs.KindOf(err) == errs.Forbidden {
		return fmt.Errorf("drover refuses the key of drover-kube; register it with `drover operator set NAME --key FILE`: %w", err)
	}
	return fmt.Errorf("drover's coordinators do not answer: %w", err)
}

// checkPod returns decide.View.Refusals and NodeGone.
func (c *Controller) checkPod(ctx context.Context, p *core.Pod) (refusals []string, nodeGone bool, err error) {
	claims := pods.Claims{}
	for _, v := range p.Spec.Volumes {
		if claim := v.PersistentVolumeClaim; claim != nil && err == nil {
			claims[claim.ClaimName], err = kapi.Find[core.PersistentVolumeClaim](ctx, c.Kube, kapi.In(p.Namespace, "persistentvolumeclaims", claim.ClaimName))
		}
	}
	if err != nil || p.Spec.NodeName == "" {
		return []string{"it has no node yet"}, false, err
	}
	ns, err := kapi.Find[core.Namespace](ctx, c.Kube, "/api/v1/namespaces/"+p.Namespace)
	if bad := pods.BadLabel(p, ns); bad != "" || err != nil {
		return []string{bad}, false, err
	}
	node, err := kapi.Find[core.Node](ctx, c.Kube, "/api/v1/nodes/"+p.Spec.NodeName)
	off := func(t core.Taint) bool { return t.Key == core.TaintNodeOutOfService }
	return pods.Refusals(p, claims), node == nil || slices.ContainsFunc(node.Spec.Taints, off), err
}

// recordOf asks for the migrations of a hop's workloads. A workload is read first, because it goes last.
func recordOf(ctx context.Context, drover api.Calls, names []string) (r decide.Record, err error) {
	seen := map[decide.State]bool{}
	for _, name := range names {
		w, err := drover.Workload(ctx, name)
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return r, err
		}
		r.Adopted = r.Adopted || err == nil
		all, err := drover.Migrations(ctx, name)
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return r, err
		}
		if len(all) == 0 {
			seen[forgotten(w)] = true
			continue
		}
		m := all[0]
		seen[stateOf(m.Phase)], r.Pause = true, max(r.Pause, m.Blackout)
		if stateOf(m.Phase) == decide.RolledBack {
			r.Why = cmp.Or(r.Why, m.Reason)
		} else if m.Phase.Decided() && !m.Phase.Final() && time.Since(m.Transitions[len(m.Transitions)-1].Time) > time.Minute {
			r.Why = "its migration has not ended; see drover explain " + string(m.ID)
		}
	}
	switch {
	case seen[decide.Moving]:
		r.State = decide.Moving
	case seen[decide.Released]:
		r.State = decide.Released
	case seen[decide.Split] || seen[decide.Done] && seen[decide.RolledBack]:
		r.State = decide.Split
	case seen[decide.Done]:
		r.State = decide.Done
	case seen[decide.RolledBack]:
		r.State = decide.RolledBack
	default:
		r.State = decide.NotBegun
	}
	return r, nil
}

// forgotten returns the state of a workload of which the record has no migration. It keeps only the last thousand. If the
// workload has left its source all the same, a person has to look.
func forgotten(w api.Workload) decide.State {
	if w.Spec.Pod != nil && w.Owner != w.Labels[sourceLabel] {
		return decide.Split
	}
	return decide.NotBegun
}

// sourceLabel names the host on which a workload was adopted.
const sourceLabel = "kubernetes/source"

func stateOf(p migration.Phase) decide.State {
	switch p {
	case migration.Released:
		return decide.Released
	case migration.Done:
		return decide.Done
	case migration.RolledBack:
		return decide.RolledBack
	}
	if p.Verdict() == migration.Abort { // the replacement will never run, even if a host has yet to confirm that
		return decide.RolledBack
	}
	return decide.Moving
}

// hostOf returns the name that a node has in drover's cluster.
func hostOf(node string) string {
	first, _, _ := strings.Cut(node, ".")
	return first
}

// unfitNodes returns the nodes that can neither give nor take a pod now, with the reasons.
func (c *Controller) unfitNodes(ctx context.Context, drover api.Calls) (map[string]string, error) {
	hosts, err := drover.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := kapi.Get[core.NodeList](ctx, c.Kube, "/api/v1/nodes", "resourceVersion", "0")
	if err != nil {
		return nil, err
	}
	byName, unfit := map[string]api.Host{}, map[string]string{}
	for _, h := range hosts {
		byName[h.Name] = h
	}
	for _, n := range nodes.Items {
		switch h, joined := byName[hostOf(n.Name)]; {
		case !joined:
			unfit[n.Name] = "has not joined drover's cluster as " + hostOf(n.Name)
		case h.State != "up":
			unfit[n.Name] = "has a worker that does not answer"
		case !h.Facts.Pods:
			unfit[n.Name] = "is not set up: run drover-kube node there"
		case h.Cordoned:
			unfit[n.Name] = "is cordoned in drover"
		}
	}
	return unfit, nil
}

// sweep releases the workloads of hops that are over, which their hosts may have missed.
func (c *Controller) sweep(ctx context.Context) error {
	drover, err := c.findCoordinator(ctx)
	if err != nil {
		return err
	}
	all, err := drover.Workloads(ctx) // first: a replacement is older than its workloads
	if all = slices.DeleteFunc(all, func(w api.Workload) bool { return w.Spec.Pod == nil || w.Migration != "" }); err != nil || len(all) == 0 {
		return err
	}
	marked, err := kapi.Get[core.PodList](ctx, c.Kube, "/api/v1/pods", "labelSelector", pods.RoleLabel+"="+string(pods.Arriving))
	if err != nil {
		return err
	}
	nodes, err := kapi.Get[core.NodeList](ctx, c.Kube, "/api/v1/nodes", "resourceVersion", "0")
	if err != nil {
		return err
	}
	for _, w := range all {
		ours := slices.ContainsFunc(nodes.Items, func(n core.Node) bool { return hostOf(n.Name) == w.Owner })
		if ours && !slices.ContainsFunc(marked.Items, func(p core.Pod) bool { return string(p.UID) == w.Spec.Pod.Next }) {
			err = cmp.Or(release(ctx, drover, w.Name), err)
		}
	}
	return err
}

// release makes drover forget containers, so that only the kubelet manages them.
func release(ctx context.Context, drover api.Calls, names ...string) error {
	for _, name := range names {
		if _, err := drover.Release(ctx, name); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return nil
}

// findCoordinator returns a coordinator that knows the leader, or nil and an error.
func (c *Controller) findCoordinator(ctx context.Context) (api.Calls, error) {
	found, err := c.Drover.Find(ctx)
	if err != nil {
		return nil, err
	}
	return api.CallsOf(found), nil
}
