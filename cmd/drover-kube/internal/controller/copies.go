package controller

import (
	"context"
	"maps"
	"strings"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/wait"
)

// The policy drover-copies admits a replacement only if it runs what every pod of its namespace with pods.CopiedLabel
// runs, and there is one.

// labelSeenWithin is how long an API server may take to notice that label.
const labelSeenWithin = 10 * time.Second

// whileCopied calls create while only the old pod has pods.CopiedLabel. It repeats that for as long as the policy may lag.
func (h hop) whileCopied(ctx context.Context, create func() error) error {
	h.copying.Lock()
	defer h.copying.Unlock()
	left, err := GetObject[core.PodList](ctx, h.Kube, InNamespace(h.Old.Namespace, "pods"), "labelSelector", pods.CopiedLabel)
	if err != nil {
		return err
	}
	for _, p := range left.Items { // an earlier instance has ended in between
		if err := ignoreMissing(h.labelCopied(ctx, &p, nil)); err != nil {
			return err
		}
	}
	if err := h.labelCopied(ctx, h.Old, "true"); err != nil {
		return err
	}
	defer h.endCopy(ctx)
	for end := time.Now().Add(labelSeenWithin); ; {
		err := create()
		// Only its text says which policy has refused a request.
		if err == nil || !strings.Contains(err.Error(), "'drover-copies'") || time.Now().After(end) || !wait.Sleep(ctx, 20*time.Millisecond) {
			return err
		}
	}
}

func (h hop) labelCopied(ctx context.Context, p *core.Pod, value any) error {
	return h.Kube.Patch(ctx, ObjectPath(p), Object{"metadata": Object{"labels": Object{pods.CopiedLabel: value}}})
}

// endCopy takes the label off. The step may go on to mark the old pod, unless somebody else has done so meanwhile.
func (h hop) endCopy(ctx context.Context) {
	_ = h.labelCopied(ctx, h.Old, nil) // else the next copy or the end of the move does
	now, err := GetObject[core.Pod](ctx, h.Kube, ObjectPath(h.Old))
	if err == nil && now.UID == h.Old.UID && maps.Equal(now.Labels, h.Old.Labels) && maps.Equal(now.Annotations, h.Old.Annotations) {
		h.Old.ResourceVersion = now.ResourceVersion
	}
}
