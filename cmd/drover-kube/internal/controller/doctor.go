package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// examine answers `kubectl drover doctor`, in an annotation.
func (c *Controller) examine(ctx context.Context, p *core.Pod) error {
	m := pods.Read[pods.Move](p, pods.MoveNote)
	ns, err := FindObject[core.Namespace](ctx, c.Kube, "/api/v1/namespaces/"+p.Namespace)
	if err != nil {
		return err
	}
	refusals, copied, err := c.checkPod(ctx, p, ns)
	if err != nil {
		return err
	}
	var found []workerapi.Finding
	for _, r := range refusals {
		found = append(found, workerapi.Finding{Check: "pod", Verdict: workerapi.NoGo, Detail: r.Why})
	}
	if m.Copies = len(copied) > 0; len(found) == 0 {
		if found, err = c.examineContainers(ctx, p, pods.Specs(p, nil, ns, sources(copied)), m.To); err != nil {
			found = append(found, workerapi.Finding{Check: "drover", Verdict: workerapi.NoGo, Detail: pods.Plain(err.Error())})
		}
	}
	const most = 50 // an annotation is small
	moves := !slices.ContainsFunc(found, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo })
	if found = found[:min(len(found), most)]; moves {
		found = append(found, forecast(p, ns, m)...)
	}
	if p, err = GetObject[core.Pod](ctx, c.Kube, ObjectPath(p)); err != nil || pods.RoleOf(p) != pods.Examined {
		return ignoreMissing(err)
	}
	return c.Kube.Mark(ctx, p, pods.Marks("", notes{pods.FindingsNote: found, pods.MoveNote: nil}))
}

// examineContainers returns the refusals and warnings of drover's doctor for each container of a pod.
func (c *Controller) examineContainers(ctx context.Context, p *core.Pod, specs []workload.Spec, to string) (found []workerapi.Finding, err error) {
	drover, err := c.findCoordinator(ctx)
	if err != nil {
		return nil, unasked(err)
	}
	if to, err = c.someTarget(ctx, drover, p, to); err != nil {
		return nil, err
	}
	for _, spec := range specs {
		report, err := drover.Examine(ctx, api.ExamineRequest{Spec: spec, Host: hostOf(p.Spec.NodeName), Target: hostOf(to)})
		_, name := spec.PodContainer()
		if err != nil {
			return found, err
		}
		for _, f := range report.Findings {
			if f.Verdict == workerapi.NoGo || f.Grade != "" {
				f.Detail = name + ": " + f.Detail
				found = append(found, f)
			}
		}
	}
	return append(found, workerapi.Finding{Check: "node", Verdict: workerapi.Go, Detail: "it was compared with " + to + "; only a move asks the scheduler, which may find no room"}), nil
}

// someTarget returns a node that is open to a pod: to, unless that is "".
func (c *Controller) someTarget(ctx context.Context, drover api.Calls, p *core.Pod, to string) (string, error) {
	nodes, err := c.nodes(ctx)
	if err != nil {
		return "", err
	}
	unfit, err := unfitNodes(ctx, drover, nodes...)
	if err != nil {
		return "", err
	}
	if why := unfit[p.Spec.NodeName]; why != "" {
		return "", errs.New(errs.Refused, "node %s %s", p.Spec.NodeName, why)
	}
	var closed []string
	for _, n := range nodes {
		switch {
		case n.Name == p.Spec.NodeName || to != "" && n.Name != to:
		case n.Spec.Unschedulable:
			closed = append(closed, n.Name+" is cordoned")
		case unfit[n.Name] != "":
			closed = append(closed, n.Name+" "+unfit[n.Name])
		default:
			return n.Name, nil
		}
	}
	const most = 5
	return "", errs.New(errs.Refused, "no other node can take it: %s", cmp.Or(strings.Join(closed[:min(len(closed), most)], "; "), "it is on that one"))
}

// forecast says what a move means for the pod's clients and its name, and what an eviction does.
func forecast(p *core.Pod, ns *core.Namespace, m pods.Move) (found []workerapi.Finding) {
	say := func(check, detail, fix string) {
		found = append(found, workerapi.Finding{Check: check, Verdict: workerapi.Go, Detail: detail, Mend: fix})
	}
	if pods.Setting(pods.ConnectionsLabel, p, ns) == "keep" {
		say("address", "it gets a new IP; its TCP connections go on through "+p.Spec.NodeName+", as long as that is up", "")
	} else {
		say("address", "it gets a new IP; its TCP connections with others are reset", "to keep them, give it the label "+pods.ConnectionsLabel+"=keep")
	}
	if names := pods.StaleVariables(p); len(names) > 0 {
		say("address", "its programs keep the old address in "+strings.Join(names, ", ")+"; they cannot bind it again, and it is wrong if they announce it",
			"let them listen on all addresses, and announce a DNS name")
		found[len(found)-1].Grade = workerapi.Warning
	}
	if name, _ := pods.Starting(p); name != "" {
		say("start", "a move waits until container "+name+" has passed its startup probe", "")
	}
	if m.Copies {
		say("claims", "its ReadWriteOnce claims are copied into new volumes of their classes, before each of its pauses", "")
	}
	if m.KeepsName() {
		say("name", "it keeps its name, and for that pauses twice, or three times if only one other node can take it", "")
	} else {
		say("name", "it gets a new name", "")
	}
	switch pods.Setting(pods.LiveLabel, p, ns) {
	case "true":
		say("eviction", "an eviction moves it if that is possible, and ends it otherwise", "")
	case "only":
		say("eviction", "an eviction moves it, or waits", "")
	default:
		say("eviction", "an eviction ends it", "to have it moved, give it the label "+pods.LiveLabel+"=true")
	}
	return found
}
