package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	storage "k8s.io/api/storage/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"drover/cmd/drover-kube/internal/claims"
	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// copiedClaims returns the claims of a pod that only one node can mount, and those that are missing.
func (c *Controller) copiedClaims(ctx context.Context, p *core.Pod) (all []claims.Mounted, _ error) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		name := v.PersistentVolumeClaim.ClaimName
		claim, err := c.findClaim(ctx, p.Namespace, name)
		m := claims.Mounted{Name: v.Name, Claim: cmp.Or(claim, &claims.Claim{Name: name})}
		if err == nil && claims.IsCopied(p, v.Name, m.Claim) {
			m.Volume, err = c.volumeOf(ctx, m.Claim.Spec.VolumeName, m.Claim.UID)
			all = append(all, m)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// checkOwnedClaims refuses a pod that owns a claim which is not copied: Kubernetes would delete that with the old pod.
func (c *Controller) checkOwnedClaims(ctx context.Context, p *core.Pod) (no []pods.Refusal, _ error) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		claim, err := c.findClaim(ctx, p.Namespace, v.PersistentVolumeClaim.ClaimName)
		if err != nil {
			return nil, err
		}
		if claim != nil && !claims.IsCopied(p, v.Name, claim) && slices.ContainsFunc(claim.OwnerReferences, func(o meta.OwnerReference) bool { return o.UID == p.UID }) {
			no = append(no, pods.Refusal{Reason: pods.ByVolume, Why: "it owns claim " + claim.Name + ", which would be deleted with the old pod"})
		}
	}
	return no, nil
}

// checkClaims returns why some of a pod's claims cannot be copied.
func (c *Controller) checkClaims(ctx context.Context, p *core.Pod, copied []claims.Mounted) (no []pods.Refusal, err error) {
	if len(copied) == 0 {
		return nil, nil
	}
	var in claims.Cluster
	if in.Pods, err = c.podsIn(ctx, p.Namespace); err != nil {
		return nil, err
	}
	if in.Nodes, err = c.nodes(ctx); err != nil {
		return nil, err
	}
	for _, m := range copied {
		in.Class = nil
		if name := m.Claim.Spec.StorageClassName; name != nil && *name != "" {
			if in.Class, err = FindObject[storage.StorageClass](ctx, c.Kube, "/apis/storage.k8s.io/v1/storageclasses/"+*name); err != nil {
				return nil, err
			}
		}
		if claims.IsStatic(in.Class) {
			list, err := GetObject[core.PersistentVolumeList](ctx, c.Kube, volumesPath)
			if err != nil {
				return nil, err
			}
			in.Volumes = list.Items
		}
		if why := m.Refusal(p, in); why != "" {
			no = append(no, pods.Refusal{Reason: pods.ByVolume, Why: why})
		}
	}
	return no, nil
}

// sources describes the copied claims of a pod that is only examined.
func sources(copied []claims.Mounted) (all []workload.PodCopy) {
	for _, from := range copied {
		all = append(all, workload.PodCopy{Volume: from.Name, From: from.Source()})
	}
	return all
}

// wastesVolumes returns what drover's doctor has against the processes of a pod with copied claims, or "". The migration
// would find that too, but only after the attempt has used volumes up.
func (h hop) wastesVolumes(ctx context.Context, m pods.Move) string {
	if !m.Copies || pods.IsStopover(h.Old) && m.Attempt == 0 {
		return ""
	}
	found, _ := h.examineContainers(ctx, h.Old, pods.Specs(h.Old, nil, h.ns, sources(h.copied)), "") // then the migration decides
	for _, f := range found {
		if f.Verdict == workerapi.NoGo && f.Host == hostOf(h.Old.Spec.NodeName) {
			return f.Detail
		}
	}
	return ""
}

// createClaims creates the new claims of a replacement, and makes it use them. An error of the kind Conflict passes soon.
func (h hop) createClaims(ctx context.Context, next *core.Pod) error {
	var all []*claims.Claim
	for _, m := range h.copied {
		if state := claims.StateOf(m.Claim); pods.IsStopover(h.Old) != (state == claims.Current) {
			return errs.New(errs.Conflict, "claim %s has the label %s=%s", m.Claim.Name, claims.Label, state)
		}
		all = append(all, m.Replace(next))
	}
	if len(all) == 0 {
		return nil
	}
	if err := h.Kube.Try(ctx, InNamespace(next.Namespace, "pods"), next); err != nil { // a refused pod needs no volumes
		return err
	}
	for i, claim := range all {
		other, err := h.findClaim(ctx, next.Namespace, claim.Name)
		switch {
		case err != nil:
		case other == nil:
			err = h.Kube.Create(ctx, InNamespace(next.Namespace, Claims), claim)
		case claims.StateOf(other) == "":
			err = cmp.Or(h.retire(ctx, h.copied[i].Claim, other), error(errs.New(errs.Conflict, "the old claim %s is still there", claim.Name)))
		case claims.NoteOf(other).ID != claims.NoteOf(claim).ID || other.DeletionTimestamp != nil:
			err = errs.New(errs.Conflict, "claim %s of an earlier attempt is still there", claim.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isNew reports whether a claim was created for the hop's replacement.
func (h hop) isNew(c *claims.Claim) bool {
	return claims.StateOf(c) != "" && claims.NoteOf(c).ID == pods.Read[pods.Arrival](h.New, pods.ArrivalNote).ID
}

func (h hop) eachNewClaim(ctx context.Context, do func(context.Context, *claims.Claim) error) error {
	all, err := h.copiedClaims(ctx, h.New)
	for _, m := range all {
		if err == nil && h.isNew(m.Claim) {
			err = do(ctx, m.Claim)
		}
	}
	return err
}

// copies pairs the volumes of the two pods. An error of the kind Refused fails the attempt.
func (h hop) copies(ctx context.Context) (all []workload.PodCopy, _ error) {
	old, err := h.copiedClaims(ctx, h.Old)
	if err != nil {
		return nil, err
	}
	fresh, err := h.copiedClaims(ctx, h.New)
	if err != nil {
		return nil, err
	}
	if !slices.EqualFunc(old, fresh, func(from, to claims.Mounted) bool {
		return from.Name == to.Name && from.Volume != nil && to.Volume != nil && h.isNew(to.Claim) &&
			from.Claim.DeletionTimestamp == nil && to.Claim.DeletionTimestamp == nil
	}) {
		return nil, errs.New(errs.Refused, "one of its claims, or of its replacement's, has been deleted or has lost its volume")
	}
	for i, from := range old {
		if from.Exceeds(fresh[i].Volume) {
			return nil, errs.New(errs.Refused, "the new volume %s is smaller than that of claim %s", fresh[i].Volume.Name, from.Claim.Name)
		}
		all = append(all, workload.PodCopy{Volume: from.Name, From: from.Source(), To: fresh[i].Source()})
	}
	return all, nil
}

// fillClaims marks the new claims as Filling, and fails unless only the old pod can use the old ones from now on. An
// error of the kind Refused fails the attempt.
func (h hop) fillClaims(ctx context.Context) error {
	err := h.eachNewClaim(ctx, func(ctx context.Context, c *claims.Claim) error {
		n := claims.NoteOf(c)
		if n.Workload = h.names[0]; claims.StateOf(c) == claims.Empty {
			if err := h.Kube.Mark(ctx, c, claims.Marks(claims.Filling, n)); err != nil {
				return err
			}
		}
		other := claims.Claim{Name: n.Original.Name, Spec: c.Spec}
		if err := h.Kube.Try(ctx, InNamespace(c.Namespace, Claims), other); c.DeletionTimestamp == nil && (err == nil || !strings.Contains(err.Error(), "drover has reserved this")) {
			h.event(ctx, h.Old, core.EventTypeNormal, "Waiting", "it waits until the policy drover-claims guards claim "+other.Name)
			return errs.New(errs.Conflict, "the policy drover-claims does not guard claim %s: %v", other.Name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if copies, err := h.copies(ctx); err != nil || len(copies) == 0 {
		return err
	}
	old, err := h.copiedClaims(ctx, h.Old)
	if err != nil {
		return err
	}
	all, err := h.podsIn(ctx, h.Old.Namespace)
	for _, m := range old {
		if why := m.Contested(h.Old, all); why != "" {
			return errs.New(errs.Refused, "claim %s cannot be copied: %s", m.Claim.Name, why)
		}
	}
	return err
}

// volumeFailed gives the attempt up for an error of the kind Refused, and returns any other.
func (h hop) volumeFailed(ctx context.Context, err error) error {
	if errs.KindOf(err) != errs.Refused {
		return err
	}
	return h.act(ctx, Failed(h.View, pods.ByVolume, err.Error()))
}

// discardNewClaims deletes the claims of a replacement that is given up. Their volumes are retained if the worker has
// found somebody's files in one.
func (h hop) discardNewClaims(ctx context.Context, occupied bool) error {
	return h.eachNewClaim(ctx, func(ctx context.Context, c *claims.Claim) error {
		if occupied {
			if err := h.retain(ctx, c); err != nil {
				return err
			}
		}
		return h.abandon(ctx, c, h.Record)
	})
}
