package controller

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"drover/client"
	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/wait"
)

// Controller is one instance of drover-kube's controller.
type Controller struct {
	Kube   KubeClient
	Drover *client.Finder
	Log    *slog.Logger
	// Namespace has its lease and its certificate, and name tells it from the other instances.
	Namespace, Name string
	Listen          string        // of the webhook
	Parallel        int           // how many pods move at once
	CertificateLife time.Duration // of the webhook's
	Metrics         *Metrics

	turns    turns
	outage   outage
	wake     chan struct{} // makes the next steps begin at once
	outdated atomic.Bool   // the manifest is of an older release
	copying  sync.Mutex    // is held while a pod has pods.CopiedLabel

	mu   sync.Mutex
	busy map[types.UID]bool   // hops with a step under way
	said map[types.UID]string // the last event of each pod
}

// Run works until ctx ends.
func (c *Controller) Run(ctx context.Context) error {
	c.busy, c.said = map[types.UID]bool{}, map[types.UID]string{}
	c.wake, c.turns = make(chan struct{}, 1), turns{most: c.Parallel, taken: map[string]turn{}}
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
	c.Metrics.Leads(true)
	defer c.Metrics.Leads(false)
	defer c.Metrics.Pods(0, 0)
	steps.Go(func() { c.tendClaims(ctx) })
	for swept := (time.Time{}); ctx.Err() == nil; c.rest(ctx) {
		c.mu.Lock()
		busy := maps.Clone(c.busy) // before the list, which then has what the others' steps have changed
		c.mu.Unlock()
		list, err := GetObject[core.PodList](ctx, c.Kube, "/api/v1/pods", "labelSelector", pods.RoleLabel)
		if err != nil {
			c.failed(ctx, "list the pods that move", err)
			continue
		}
		if time.Since(swept) > sweepEvery && !busy[""] {
			swept = time.Now()
			c.start(ctx, &steps, "", func(ctx context.Context) (bool, error) { return false, c.sweep(ctx) })
		}
		c.dispatch(ctx, &steps, list.Items, busy)
		if len(list.Items) == 0 {
			c.failed(ctx, "watch the pods", c.Kube.Await(ctx, "/api/v1/pods", pods.RoleLabel, list.ResourceVersion, sweepEvery))
		}
	}
}

// rest waits until the next steps are due.
func (c *Controller) rest(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stepEvery)
	defer cancel()
	_ = wait.On(ctx, c.wake) // either way they are due
}

// hopsOf pairs the marked pods. The keys are the UIDs of the old pods.
func hopsOf(marked []core.Pod) map[types.UID]*View {
	slices.SortFunc(marked, func(a, b core.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	hops, anchored := map[types.UID]*View{}, map[string]bool{}
	for _, p := range marked {
		if pods.RoleOf(&p) == pods.Anchor && !pods.HasEnded(&p) {
			anchored[pods.Key(&p)] = true
		}
	}
	for i := range marked {
		p := &marked[i]
		key, arrives := p.UID, pods.RoleOf(p) == pods.Arriving
		if arrives {
			key = pods.Read[pods.Arrival](p, pods.ArrivalNote).Replaces
		}
		if hops[key] == nil {
			hops[key] = &View{Anchored: anchored[pods.Key(p)]}
		}
		if arrives {
			hops[key].New = p
		} else {
			hops[key].Old = p
		}
	}
	return hops
}

// dispatch starts a step for each hop that has none under way.
func (c *Controller) dispatch(ctx context.Context, steps *sync.WaitGroup, marked []core.Pod, busy map[types.UID]bool) {
	moves := map[string]bool{} // true for those that need their anchor
	for _, p := range marked {
		if role := pods.RoleOf(&p); role == pods.Leaving || role == pods.Arriving {
			key := pods.Key(&p)
			moves[key] = moves[key] || pods.NeedsAnchor(&p)
		}
	}
	moving := c.turns.keepOnly(moves)
	c.Metrics.Pods(moving, len(moves)-moving)
	for key, v := range hopsOf(marked) {
		if needed := v.Old != nil && pods.RoleOf(v.Old) == pods.Anchor && moves[pods.Key(v.Old)]; !busy[key] && !needed {
			c.start(ctx, steps, key, func(ctx context.Context) (bool, error) { return c.step(ctx, *v) })
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.said, func(uid types.UID, _ string) bool {
		return !slices.ContainsFunc(marked, func(p core.Pod) bool { return p.UID == uid })
	})
}

func (c *Controller) start(ctx context.Context, steps *sync.WaitGroup, key types.UID, step func(context.Context) (urgent bool, _ error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy[key] = true
	steps.Go(func() {
		const stepTimeout = 3 * time.Minute // the doctor reads a tree's files
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		urgent, err := step(ctx)
		c.failed(ctx, "take a step", err)
		c.mu.Lock()
		defer c.mu.Unlock()
		if delete(c.busy, key); urgent && len(c.wake) == 0 {
			c.wake <- struct{}{}
		}
	})
}

// failed logs an error, if there is one, and rests before the caller tries again.
func (c *Controller) failed(ctx context.Context, what string, err error) {
	if err != nil && ctx.Err() == nil && !apierrors.IsConflict(err) {
		c.Log.Warn("cannot "+what+"; retrying", "error", err)
		wait.Sleep(ctx, time.Second)
	}
}

// step takes a hop one step further. urgent says that clients or an owner wait for the next one.
func (c *Controller) step(ctx context.Context, v View) (urgent bool, _ error) {
	switch {
	case v.Old == nil:
	case pods.RoleOf(v.Old) == pods.Examined:
		return false, c.examine(ctx, v.Old)
	case (pods.RoleOf(v.Old) == pods.Left || pods.RoleOf(v.Old) == pods.Anchor) && v.Old.DeletionTimestamp == nil:
		return false, c.Kube.Delete(ctx, v.Old)
	case pods.RoleOf(v.Old) != pods.Leaving && v.New == nil:
		return false, nil
	}
	h, err := c.completeView(ctx, v)
	if err != nil {
		return false, err
	}
	a := next(h.View)
	if a.Kind == Wait && a.Why == "" && h.underWay.ID != "" {
		c.turns.force(h.pod()) // another instance may have begun it
		return h.awaitChange(ctx), nil
	}
	return slices.Contains([]Kind{Migrate, Withdraw, Open, Arrive, DropOld}, a.Kind), h.act(ctx, a)
}
