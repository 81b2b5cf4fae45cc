package controller

import (
	"context"
	"fmt"
	"strings"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"drover/cmd/drover-kube/internal/pods"
)

func (c *Controller) warn(ctx context.Context, p *core.Pod, reason, message string) {
	c.event(ctx, p, core.EventTypeWarning, reason, message)
}

// event adds a Kubernetes event to a pod, unless the message is "" or repeats the pod's last event.
func (c *Controller) event(ctx context.Context, p *core.Pod, kind, reason, message string) {
	message = pods.Plain(message)
	c.mu.Lock()
	fresh := message != "" && c.said[p.UID] != message
	if fresh {
		c.said[p.UID] = message
	}
	c.mu.Unlock()
	if fresh {
		c.emit(ctx, core.ObjectReference{Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: p.UID}, kind, reason, message)
	}
}

// emit adds an event to an object. A failure is only logged.
func (c *Controller) emit(ctx context.Context, to core.ObjectReference, kind, reason, message string) {
	now := meta.Now()
	to.APIVersion = "v1"
	err := c.Kube.Create(ctx, InNamespace(to.Namespace, "events"), core.Event{
		Name:           fmt.Sprintf("%.200s.%x", to.Name, now.UnixNano()),
		InvolvedObject: to,
		Type:           kind, Reason: reason, Message: message, Source: core.EventSource{Component: "drover"}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
	})
	c.Log.Info(message, strings.ToLower(to.Kind), to.Namespace+"/"+to.Name, "reason", reason, "error", err)
}
