package pods

import (
	"fmt"
	"maps"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// An owner must never see one pod too many, because it would choose by its own rules which one to delete. So the old
// pod is deleted before the replacement gets its owners. In between, JoinsNote keeps the owner from filling the gap.

// The kinds of owner that are treated specially.
const replicaSet, statefulSet, job = "apps/v1 ReplicaSet", "apps/v1 StatefulSet", "batch/v1 Job"

// hashLabel tells the ReplicaSets of a Deployment apart.
const hashLabel = "pod-template-hash"

// Owner returns the owner that controls the pod, or nil.
func (r Request) Owner() *meta.OwnerReference {
	return meta.GetControllerOf(&meta.ObjectMeta{OwnerReferences: r.Owners})
}

func (r Request) ownerKind() string {
	if o := r.Owner(); o != nil {
		return o.APIVersion + " " + o.Kind
	}
	return ""
}

// OfJob reports whether a Job owns the pod.
func (r Request) OfJob() bool { return r.ownerKind() == job }

// ReplicaSet returns the name of the ReplicaSet that owns the pod, or "".
func (r Request) ReplicaSet() string {
	if r.ownerKind() != replicaSet {
		return ""
	}
	return r.Owner().Name
}

// Joins reports whether the move needs JoinsNote. For a StatefulSet it is enough that the name is reserved.
func (r Request) Joins() bool { return r.Owner() != nil && r.ownerKind() != statefulSet }

// HidesEnd reports whether somebody might act on the end of the old pod's containers. Its status is then held from before
// the migration, so that the end stays hidden even if drover-kube is down.
func (r Request) HidesEnd(p *core.Pod) bool {
	return r.Joins() && r.ownerKind() != replicaSet || p.Spec.RestartPolicy == core.RestartPolicyNever || p.Spec.RestartPolicy == core.RestartPolicyOnFailure
}

// ownersLabels returns the labels for which the owner would adopt a replacement too early.
func (r Request) ownersLabels() map[string]any {
	switch {
	case r.OfJob():
		return map[string]any{batch.ControllerUidLabel: r.Owner().UID, "controller-uid": r.Owner().UID}
	case r.Hash != "":
		return map[string]any{hashLabel: r.Hash}
	}
	return nil
}

// ownerRefuses returns why a pod's owner would not take a replacement, or "".
func ownerRefuses(p *core.Pod, ns *core.Namespace) string {
	r := Request{Owners: p.OwnerReferences}
	switch r.ownerKind() {
	case "", replicaSet, statefulSet, "v1 ReplicationController":
	case job:
		if p.Labels[batch.ControllerUidLabel] != string(r.Owner().UID) {
			return "it belongs to a Job with manualSelector, which would count its replacement too"
		}
	case "apps/v1 DaemonSet", "v1 Node":
		return fmt.Sprintf("it belongs to a %s, which needs it on this node", r.Owner().Kind)
	default:
		if Setting(OwnerLabel, p, ns) != "accepts" {
			return fmt.Sprintf("it belongs to a %s, which may not take another pod for it; if it does, give the pod the label %s=accepts", r.Owner().Kind, OwnerLabel)
		}
	}
	return ""
}

// Arrived returns the patch that notes that a replacement is the only copy.
func Arrived(a Arrival) map[string]any {
	notes := map[string]any{ArrivalNote: Text(a)}
	if a.Joins() {
		notes[JoinsNote] = a.Owner().UID
	}
	return map[string]any{"annotations": notes}
}

// Handover returns a patch from Marks that also gives the pod to its owners.
func Handover(r Request, marks map[string]any) map[string]any {
	patch := maps.Clone(marks)
	patch["ownerReferences"] = r.Owners
	if labels := r.ownersLabels(); labels != nil {
		patch["labels"] = labels
	}
	if r.OfJob() {
		patch["finalizers"] = []string{batch.JobTrackingFinalizer}
	}
	return patch
}

// Leave returns the patch of a pod that has no tree. A Job does not count the end of a pod that lacks its finalizer.
func Leave(p *core.Pod) map[string]any {
	patch := Marks(Left, nil)
	if len(p.Finalizers) > 0 {
		patch["$deleteFromPrimitiveList/finalizers"] = []string{batch.JobTrackingFinalizer}
	}
	return patch
}
