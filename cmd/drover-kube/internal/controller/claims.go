package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"drover/cmd/drover-kube/internal/claims"
	"drover/internal/errs"
	"drover/internal/wait"
)

const volumesPath, claimsPath = "/api/v1/persistentvolumes", "/api/v1/" + Claims

func (c *Controller) findClaim(ctx context.Context, namespace, name string) (*claims.Claim, error) {
	return FindObject[claims.Claim](ctx, c.Kube, InNamespace(namespace, Claims, name))
}

// volumeOf returns the named volume if it is or was bound to the claim with that UID, and else nil.
func (c *Controller) volumeOf(ctx context.Context, name string, claim types.UID) (v *core.PersistentVolume, err error) {
	if name != "" {
		v, err = FindObject[core.PersistentVolume](ctx, c.Kube, volumesPath+"/"+name)
	}
	if v == nil || v.Spec.ClaimRef == nil || v.Spec.ClaimRef.UID != claim {
		return nil, err
	}
	return v, nil
}

// changeVolume sets a field in the spec of the volume that volumeOf finds.
func (c *Controller) changeVolume(ctx context.Context, name string, claim types.UID, field string, value any) error {
	v, err := c.volumeOf(ctx, name, claim)
	if v == nil {
		return err
	}
	return c.Kube.Patch(ctx, volumesPath+"/"+name, Object{"metadata": Object{"resourceVersion": v.ResourceVersion}, "spec": Object{field: value}})
}

const reclaimPolicy = "persistentVolumeReclaimPolicy"

// retain makes a claim's volume outlast it.
func (c *Controller) retain(ctx context.Context, claim *claims.Claim) error {
	return c.changeVolume(ctx, claim.Spec.VolumeName, claim.UID, reclaimPolicy, core.PersistentVolumeReclaimRetain)
}

func (c *Controller) podsIn(ctx context.Context, namespace string) ([]core.Pod, error) {
	list, err := GetObject[core.PodList](ctx, c.Kube, InNamespace(namespace, "pods"))
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

func (c *Controller) claimEvent(ctx context.Context, claim *claims.Claim, kind, reason, format string, args ...any) {
	c.emit(ctx, core.ObjectReference{Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID}, kind, reason, fmt.Sprintf(format, args...))
}

// tendClaims takes the steps of claims.Family.Next until ctx ends.
func (c *Controller) tendClaims(ctx context.Context) {
	for warned := map[types.UID]bool{}; wait.Sleep(ctx, time.Second); {
		list, err := GetObject[core.PersistentVolumeClaimList](ctx, c.Kube, claimsPath, "labelSelector", claims.Label)
		if err != nil {
			c.failed(ctx, "list the claims that move", err)
			continue
		}
		families := map[types.NamespacedName][]*claims.Claim{}
		for i, claim := range list.Items {
			if name := (types.NamespacedName{Namespace: claim.Namespace, Name: claims.NoteOf(&claim).Original.Name}); name.Name != "" {
				families[name] = append(families[name], &list.Items[i])
			}
		}
		for name, marked := range families {
			if err := c.tend(ctx, name, marked); errs.KindOf(err) != errs.Conflict && !apierrors.IsInvalid(err) && !apierrors.IsForbidden(err) {
				c.failed(ctx, "look after claim "+name.String(), err)
			} else if !warned[marked[0].UID] {
				warned[marked[0].UID] = true
				c.claimEvent(ctx, marked[0], core.EventTypeWarning, "MoveWaits", "%v; see docs/kubernetes.md", err)
			}
		}
		if len(families) == 0 {
			clear(warned)
			c.failed(ctx, "watch the claims", c.Kube.Await(ctx, claimsPath, claims.Label, list.ResourceVersion, sweepEvery))
		}
	}
}

// tend takes one step for the claims that stand for the named one. An error of the kind Conflict may need a person.
func (c *Controller) tend(ctx context.Context, name types.NamespacedName, marked []*claims.Claim) error {
	f := claims.Family{Now: time.Now(), Marked: marked}
	ns, err := GetObject[core.Namespace](ctx, c.Kube, "/api/v1/namespaces/"+name.Namespace)
	if err != nil {
		return err
	}
	if ns.DeletionTimestamp != nil {
		for _, claim := range marked {
			err = errors.Join(err, c.settle(ctx, claim))
		}
		return err
	}
	if f.Named, err = c.findClaim(ctx, name.Namespace, name.Name); err != nil {
		return err
	}
	if f.Pods, err = c.podsIn(ctx, name.Namespace); err != nil {
		return err
	}
	switch step := f.Next(); step.Kind {
	case claims.Discard:
		return c.discard(ctx, step.Claim)
	case claims.Resolve:
		return c.resolve(ctx, step.Claim)
	case claims.Retire:
		return c.retire(ctx, step.Claim, f.Named)
	case claims.Create:
		return c.Kube.Create(ctx, InNamespace(name.Namespace, Claims), step.Claim)
	case claims.Bind:
		ref := Object{"name": step.Claim.Name, "uid": step.Claim.UID, "resourceVersion": nil}
		for _, holder := range marked {
			err = errors.Join(err, c.changeVolume(ctx, step.Claim.Spec.VolumeName, holder.UID, "claimRef", ref))
		}
	case claims.Settle:
		if waits, err := c.mayBeReplaced(ctx, claims.Users(step.Claim.Name, f.Pods)); waits || err != nil {
			return err
		}
		return c.settle(ctx, step.Claim)
	}
	return err
}

// discard deletes a claim. Call it for one that is being deleted only if it has no claims.Users: it is then removed.
func (c *Controller) discard(ctx context.Context, claim *claims.Claim) error {
	if claim.DeletionTimestamp == nil {
		return c.Kube.DeleteClaim(ctx, claim)
	}
	return ignoreMissing(c.Kube.Mark(ctx, claim, Object{"$deleteFromPrimitiveList/finalizers": []string{claims.InUse}}))
}

// abandon deletes a claim onto which no pod has moved. Its volume stays if the pod has run on it for a moment.
func (c *Controller) abandon(ctx context.Context, claim *claims.Claim, r Record) error {
	if claim.DeletionTimestamp != nil || claims.StateOf(claim) == claims.Current {
		return nil
	}
	if r.Reclaimed {
		if err := c.retain(ctx, claim); err != nil {
			return err
		}
		c.claimEvent(ctx, claim, core.EventTypeWarning, "VolumeKept", "the pod may have written to volume %s before it resumed on its old one", claim.Spec.VolumeName)
	}
	return c.Kube.DeleteClaim(ctx, claim)
}

func (c *Controller) makeCurrent(ctx context.Context, claim *claims.Claim) error {
	return c.Kube.Mark(ctx, claim, claims.Marks(claims.Current, claims.NoteOf(claim)))
}

// resolve asks drover's record whether a pod has moved onto a claim.
func (c *Controller) resolve(ctx context.Context, claim *claims.Claim) error {
	ctx, cancel := context.WithTimeout(ctx, sweepEvery)
	defer cancel()
	drover, err := c.findCoordinator(ctx)
	if err != nil {
		return err
	}
	switch r, _, err := recordOf(ctx, drover, []string{claims.NoteOf(claim).Workload}); {
	case err != nil, r.State == Moving, r.State == Released:
		return err
	case r.State == Done:
		return c.makeCurrent(ctx, claim)
	case r.State == RolledBack:
		return c.abandon(ctx, claim, r)
	}
	return errs.New(errs.Conflict, "drover's record does not say whether claim %s has the data", claim.Name)
}

// retire deletes the original claim, whose data is in current. Its volume stays until settle.
func (c *Controller) retire(ctx context.Context, current, original *claims.Claim) error {
	if claims.StateOf(current) != claims.Current || claims.NoteOf(current).Original.UID != original.UID {
		return errs.New(errs.Conflict, "claim %s has the data, and somebody else has created %s", current.Name, original.Name)
	}
	all, err := c.podsIn(ctx, original.Namespace)
	if err != nil {
		return err
	}
	if users := claims.Users(original.Name, all); len(users) > 0 {
		return errs.New(errs.Conflict, "claim %s has the data, and pod %s still has %s", current.Name, users[0].Name, original.Name)
	}
	if err := c.retain(ctx, original); err != nil {
		return err
	}
	return c.discard(ctx, original)
}

// settle makes a claim an ordinary one, and leaves the original volume to its own reclaim policy. That one stays retained
// if a stopover was lost, whose volume may be lost too.
func (c *Controller) settle(ctx context.Context, claim *claims.Claim) (err error) {
	n, fate := claims.NoteOf(claim), "is kept until you delete it"
	switch o := n.Original; {
	case o.Policy == core.PersistentVolumeReclaimRetain:
		err = c.retain(ctx, claim)
	case n.ID != "":
		fate, err = "is reclaimed", c.changeVolume(ctx, o.Volume, o.UID, reclaimPolicy, o.Policy)
	}
	if err != nil {
		return err
	}
	if err := c.Kube.Mark(ctx, claim, claims.Unmarks(claim)); err != nil {
		return err
	}
	c.claimEvent(ctx, claim, core.EventTypeNormal, "VolumeMoved", "its data is on volume %s now; %s has an older state, and %s", claim.Spec.VolumeName, n.Original.Volume, fate)
	return nil
}
