package controller

import (
	"context"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

// A Deployment with the strategy Recreate scales its old ReplicaSet to zero, and starts new pods once that owns none. A
// replacement runs for a while without an owner, so the new pods could start beside it.

// isScaledToZero reports whether a pod's owner is a ReplicaSet that wants no pods.
func (c *Controller) isScaledToZero(ctx context.Context, namespace string, r pods.Request) (bool, error) {
	if r.ReplicaSet() == "" {
		return false, nil
	}
	type replicaSet struct {
		Spec struct {
			Replicas int `json:"replicas"`
		} `json:"spec"`
	}
	set, err := FindObject[replicaSet](ctx, c.Kube, "/apis/apps/v1/namespaces/"+namespace+"/replicasets/"+r.ReplicaSet())
	return err == nil && (set == nil || set.Spec.Replicas == 0), err
}

// mayBeReplaced reports whether a rollout may have overlooked one of a claim's users. The claim then stays reserved.
func (c *Controller) mayBeReplaced(ctx context.Context, users []*core.Pod) (bool, error) {
	for _, p := range users {
		if len(p.OwnerReferences) == 0 && pods.RoleOf(p) == pods.Arriving && pods.Read[pods.Arrival](p, pods.ArrivalNote).ReplicaSet() != "" {
			return true, nil
		}
		if is, err := c.isScaledToZero(ctx, p.Namespace, pods.Request{Owners: p.OwnerReferences}); is || err != nil {
			return is, err
		}
	}
	return false, nil
}
