package controller

import (
	"context"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
	"drover/coordinator/api"
)

// hostOf returns the name that a node has in drover's cluster.
func hostOf(node string) string {
	first, _, _ := strings.Cut(node, ".")
	return first
}

func (c *Controller) nodes(ctx context.Context) ([]core.Node, error) {
	list, err := GetObject[core.NodeList](ctx, c.Kube, "/api/v1/nodes", "resourceVersion", "0")
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

// unfitNodes returns those of the nodes that can neither give nor take a pod now, with the reasons.
func unfitNodes(ctx context.Context, drover api.Calls, nodes ...core.Node) (map[string]string, error) {
	hosts, err := drover.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	return unfitAmong(hosts, nodes...), nil
}

// unfitAmong is unfitNodes for a cluster that has those hosts.
func unfitAmong(hosts []api.Host, nodes ...core.Node) map[string]string {
	byName, unfit := map[string]api.Host{}, map[string]string{}
	for _, h := range hosts {
		byName[h.Name] = h
	}
	for _, n := range nodes {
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
	return unfit
}

// isUnprepared reports whether a node is unfit only until drover-kube node has run there.
func isUnprepared(hosts []api.Host, node string) bool {
	i := slices.IndexFunc(hosts, func(h api.Host) bool { return h.Name == hostOf(node) })
	return i < 0 || hosts[i].State == "up" && !hosts[i].Facts.Pods
}

// drainTaints mark a node that the cluster autoscaler or Karpenter drains.
var drainTaints = []string{"ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"}

func hasTaint(n *core.Node, keys ...string) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t core.Taint) bool { return slices.Contains(keys, t.Key) })
}

// place returns View.Place.
func (h hop) place(ctx context.Context) (p Place, err error) {
	slow := h.Now.Sub(h.New.CreationTimestamp.Time) > slow
	if slow {
		events, err := GetObject[core.EventList](ctx, h.Kube, InNamespace(h.New.Namespace, "events"), "fieldSelector", "involvedObject.uid="+string(h.New.UID))
		if err != nil {
			return p, err
		}
		slices.SortStableFunc(events.Items, func(a, b core.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) })
		for _, e := range events.Items {
			// The cluster autoscaler and Karpenter say so when they start a node for a pod.
			if p.Coming = p.Coming || e.Reason == "TriggeredScaleUp" || e.Reason == "Nominated"; e.Source.Component != "drover" {
				p.Event = e.Message
			}
		}
	}
	switch {
	case h.New.Spec.NodeName == "" && slow && !p.Coming:
		nodes, err := h.nodes(ctx)
		p.Coming = slices.ContainsFunc(nodes, func(n core.Node) bool {
			return n.Name == h.Old.Spec.NodeName && hasTaint(&n, drainTaints...) ||
				h.isYoung(&n) && hasTaint(&n, core.TaintNodeNotReady)
		})
		return p, err
	case h.New.Spec.NodeName != "" && (slow || pods.NotRunning(h.New) == ""):
		node, err := FindObject[core.Node](ctx, h.Kube, "/api/v1/nodes/"+h.New.Spec.NodeName)
		if node == nil {
			return Place{Unfit: "is gone"}, err
		}
		hosts, err := h.drover.Hosts(ctx)
		if err != nil {
			return p, err
		}
		p.Unfit = unfitAmong(hosts, *node)[node.Name]
		p.Young = h.isYoung(node) && isUnprepared(hosts, node.Name)
		return p, nil
	}
	return p, nil
}

func (h hop) isYoung(n *core.Node) bool {
	return h.Now.Sub(n.CreationTimestamp.Time) < nodeWithin
}
