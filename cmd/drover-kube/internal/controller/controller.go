// Package controller moves the pods that are marked, and marks those that are evicted. It keeps nothing: each step reads the
// pods and drover's record, asks package decide, and makes one change.
//
// Run starts it all. Every instance serves the webhook (webhook.go, certificate.go), and the one with the lease (lease.go)
// takes the steps: view.go reads, act.go changes, and doctor.go examines.
package controller

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"drover/client"
	"drover/cmd/drover-kube/internal/decide"
	"drover/cmd/drover-kube/internal/kapi"
	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/wait"
)

// Controller is one instance of drover-kube's controller.
type Controller struct {
	Kube   kapi.Client
	Drover *client.Finder
	Log    *slog.Logger
	// Namespace has its lease and its certificate, and Name tells it from the other instances.
	Namespace, Name string
	Listen          string        // of the webhook
	Parallel        int           // how many pods move at once
	CertificateLife time.Duration // of the webhook's

	mu   sync.Mutex
	busy map[types.UID]bool   // hops with a step under way
	said map[types.UID]string // the last event of each pod
}

// Run works until ctx ends.
func (c *Controller) Run(ctx context.Context) error {
	c.busy, c.said = map[types.UID]bool{}, map[types.UID]string{}
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return c.serve(ctx) })
	all.Go(func() error { c.whileLeading(ctx, c.lead); return nil })
	return all.Wait()
}

const (
	stepEvery  = 200 * time.Millisecond
	sweepEvery = 30 * time.Second
)

// lead reconciles the marked pods until ctx ends.
func (c *Controller) lead(ctx context.Context) {
	var steps sync.WaitGroup
	defer steps.Wait()
	for swept := (time.Time{}); ctx.Err() == nil; wait.Sleep(ctx, stepEvery) {
		c.mu.Lock()
		busy := maps.Clone(c.busy) // before the list, which then has what the others' steps have changed
		c.mu.Unlock()
		list, err := kapi.Get[core.PodList](ctx, c.Kube, "/api/v1/pods", "labelSelector", pods.RoleLabel)
		if err != nil {
			c.failed(ctx, "list the pods that move", err)
			continue
		}
		if time.Since(swept) > sweepEvery && !busy[""] {
			swept = time.Now()
			c.start(ctx, &steps, "", c.sweep)
		}
		c.dispatch(ctx, &steps, list.Items, busy)
		if len(list.Items) == 0 {
			c.failed(ctx, "watch the pods", c.Kube.AwaitPods(ctx, pods.RoleLabel, list.ResourceVersion, sweepEvery))
		}
	}
}

// dispatch starts a step for each hop that has none under way.
func (c *Controller) dispatch(ctx context.Context, steps *sync.WaitGroup, marked []core.Pod, busy map[types.UID]bool) {
	slices.SortFunc(marked, func(a, b core.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	hops, moving := map[types.UID]*decide.View{}, 0
	var order []types.UID
	for i := range marked {
		p := &marked[i]
		key := p.UID
		if pods.RoleOf(p) == pods.Arriving {
			key = pods.Read[pods.Arrival](p, pods.ArrivalNote).Replaces
		}
		if hops[key] == nil {
			hops[key], order = &decide.View{}, append(order, key)
		}
		if pods.RoleOf(p) != pods.Arriving {
			hops[key].Old = p
		} else if hops[key].New = p; !pods.Read[pods.Arrival](p, pods.ArrivalNote).Done {
			moving++
		}
	}
	for _, key := range slices.Backward(order) {
		v := hops[key]
		if v.New == nil && pods.RoleOf(v.Old) == pods.Leaving {
			v.Busy = moving >= c.Parallel
			moving++
		}
		if !busy[key] && (!v.Busy || pods.IsStopover(v.Old)) {
			c.start(ctx, steps, key, func(ctx context.Context) error { return c.step(ctx, *v) })
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.said, func(uid types.UID, _ string) bool {
		return !slices.ContainsFunc(marked, func(p core.Pod) bool { return p.UID == uid })
	})
}

func (c *Controller) start(ctx context.Context, steps *sync.WaitGroup, key types.UID, step func(context.Context) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy[key] = true
	steps.Go(func() {
		const stepTimeout = 3 * time.Minute // the doctor reads a tree's files
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		c.failed(ctx, "take a step", step(ctx))
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.busy, key)
	})
}

// failed logs an error, if there is one, and rests before the caller tries again.
func (c *Controller) failed(ctx context.Context, what string, err error) {
	if err != nil && ctx.Err() == nil && !apierrors.IsConflict(err) {
		c.Log.Warn("cannot "+what+"; retrying", "error", err)
		wait.Sleep(ctx, time.Second)
	}
}

// step takes a hop one step further.
func (c *Controller) step(ctx context.Context, v decide.View) error {
	switch {
	case v.Old == nil:
	case pods.RoleOf(v.Old) == pods.Examined:
		return c.examine(ctx, v.Old)
	case pods.RoleOf(v.Old) == pods.Left && v.Old.DeletionTimestamp == nil:
		return c.Kube.Delete(ctx, v.Old)
	case pods.RoleOf(v.Old) != pods.Leaving && v.New == nil:
		return nil
	}
	h, err := c.completeView(ctx, v)
	if err != nil {
		return err
	}
	return h.act(ctx, decide.Next(h.View))
}
