package controller

import (
	"context"
	"time"

	coordination "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"drover/internal/wait"
)

// The lease only saves work. Two instances may take steps at once, because a step changes a pod only as it has read it.
// client-go's election is not used, because it needs the whole clientset.
const leaseTime, renewEvery = 6 * time.Second, 2 * time.Second

// leaseName changes when the steps need other policies, or leave marks that older releases would misread. The manifest
// grants only its own release's lease.
const leaseName = name + "-3"

// whileLeading runs lead whenever this instance has the lease, until ctx ends.
func (c *Controller) whileLeading(ctx context.Context, lead func(context.Context)) {
	var l lease
	for stop := func() {}; ; {
		leads := l.renew(ctx, c)
		if leads && !l.leading {
			c.Log.Info("this instance moves the pods now")
			term, cancel := context.WithCancel(ctx)
			over := make(chan struct{})
			go func() { defer close(over); lead(term) }()
			stop = func() { cancel(); <-over }
		} else if !leads {
			stop()
		}
		if l.leading = leads; !wait.Sleep(ctx, renewEvery) {
			stop()
			return
		}
	}
}

// lease is what one controller instance knows of the lease that elects the leader. No clocks are compared.
type lease struct {
	version string
	changed time.Time // when that version was first seen
	leading bool
}

// renew takes or keeps the lease, and reports whether this instance has it.
func (l *lease) renew(ctx context.Context, c *Controller) bool {
	path := "/apis/coordination.k8s.io/v1/namespaces/" + c.Namespace + "/leases/" + leaseName
	now, err := GetObject[coordination.Lease](ctx, c.Kube, path)
	if c.outdated.Store(apierrors.IsForbidden(err)); err != nil {
		c.failed(ctx, "read the lease", err)
		return false
	}
	if now.ResourceVersion != l.version {
		l.version, l.changed = now.ResourceVersion, time.Now()
	}
	if holder := now.Spec.HolderIdentity; holder != nil && *holder != c.Name && time.Since(l.changed) < leaseTime {
		return false
	}
	return c.Kube.Patch(ctx, path, Object{
		"metadata": Object{"resourceVersion": now.ResourceVersion},
		"spec":     Object{"holderIdentity": c.Name, "renewTime": time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")},
	}) == nil
}
