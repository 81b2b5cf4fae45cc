// Package claims knows how a claim that only one node can mount follows its pod. It does no I/O.
//
// A bound claim cannot change its volume, and a pod cannot change its claims. So each hop copies the volume into that of a
// new claim. A stopover's claim has a name of its own. The last pod's claim has the original name, and is created when
// the original claim has been deleted. The original volume is retained until the move is over.
//
// The new claims themselves say which has the data, so that it is found even if all pods are lost. While one of them is
// Filling or Current, the policy drover-claims keeps other pods and claims from using the original name.
//
// This file has their marks, check.go says whether a claim can be copied, and next.go brings a move's claims to an end.
package claims

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"drover/cmd/drover-kube/internal/pods"
)

// Claim is a PersistentVolumeClaim.
type Claim = core.PersistentVolumeClaim

// Label has the State of a claim that drover-kube has created, until the move is over.
const Label = "drover.dev/data"

// State says what a claim's volume has.
type State string

// The states.
const (
	Empty   State = "empty"   // nothing that is needed
	Filling State = "filling" // drover's record says whether the pod has moved onto it
	Current State = "current" // the data, unless the claim of a later hop is Current too
)

// StateOf returns a claim's state, or "".
func StateOf(c *Claim) State { return State(c.Labels[Label]) }

// noteName is the annotation with the Note. Only drover-kube may write it.
const noteName = "drover.dev/claim"

// Note is what a new claim knows of its move.
type Note struct {
	Original Original `json:"original"`
	Hop      int      `json:"hop"`
	ID       string   `json:"id,omitempty"`       // pods.Arrival.ID; "" if it takes over the volume of a lost stopover
	Workload string   `json:"workload,omitempty"` // whose migration fills it
}

// Original describes the claim that the pod had before the move.
type Original struct {
	Name        string                `json:"name"`
	UID         types.UID             `json:"uid"`
	Labels      map[string]string     `json:"labels,omitempty"`
	Annotations map[string]string     `json:"annotations,omitempty"`
	Owners      []meta.OwnerReference `json:"owners,omitempty"`
	// Managers say who has set which field. Without them a server-side apply, such as Helm's, conflicts with drover-kube.
	Managers []meta.ManagedFieldsEntry `json:"managers,omitempty"`
	// Volume and Bytes are the name and the size of its volume. Policy is what that had before it was retained.
	Volume string                             `json:"volume"`
	Bytes  int64                              `json:"bytes"`
	Policy core.PersistentVolumeReclaimPolicy `json:"policy"`
}

// NoteOf returns a claim's note, or the zero value.
func NoteOf(c *Claim) (n Note) {
	if StateOf(c) == "" || json.Unmarshal([]byte(c.Annotations[noteName]), &n) != nil {
		return Note{}
	}
	return n
}

// Mounted is a claim of a pod.
type Mounted struct {
	Name   string // of the volume in the pod
	Claim  *Claim
	Volume *core.PersistentVolume // nil unless it is bound
}

// IsCopied reports whether the claim behind a pod's volume cannot be mounted by the replacement too.
func IsCopied(p *core.Pod, volume string, c *Claim) bool {
	modes := c.Status.AccessModes
	shared := slices.Contains(modes, core.ReadWriteMany) || slices.Contains(modes, core.ReadOnlyMany) && !pods.IsWritten(p, volume)
	return !shared || StateOf(c) != ""
}

// Source returns by what a worker finds the volume: its name, or the path of one that the kubelet does not mount.
func (m Mounted) Source() string {
	if host := m.Volume.Spec.HostPath; host != nil {
		return host.Path
	}
	return m.Volume.Name
}

// original describes the claim that the move began with.
func (m Mounted) original() Original {
	c := m.Claim
	if StateOf(c) != "" {
		return NoteOf(c).Original
	}
	o := Original{
		Name: c.Name, UID: c.UID, Labels: c.Labels, Annotations: maps.Clone(c.Annotations), Volume: m.Volume.Name, Policy: m.Volume.Spec.PersistentVolumeReclaimPolicy,
		Bytes: m.Volume.Spec.Capacity.Storage().Value(), Managers: c.ManagedFields,
		// A pod that moves is deleted, and would take the claim along.
		Owners: slices.DeleteFunc(slices.Clone(c.OwnerReferences), func(o meta.OwnerReference) bool { return o.Kind == "Pod" }),
	}
	maps.DeleteFunc(o.Annotations, func(name, _ string) bool {
		group, _, _ := strings.Cut(name, "/")
		return slices.Contains([]string{"pv.kubernetes.io", "volume.kubernetes.io", "volume.beta.kubernetes.io"}, group)
	})
	return o
}

// Replace returns the claim that is to get the volume's data, and makes the replacement pod use it.
func (m Mounted) Replace(next *core.Pod) *Claim {
	n := Note{Original: m.original(), Hop: NoteOf(m.Claim).Hop + 1, ID: pods.Read[pods.Arrival](next, pods.ArrivalNote).ID}
	c := like(m.Claim, Empty, n)
	if pods.IsStopover(next) {
		c.Name, c.Labels = pods.StopoverName(c.Name, n.ID), map[string]string{Label: string(Empty)}
		delete(c.Annotations, core.LastAppliedConfigAnnotation)
	}
	for _, v := range next.Spec.Volumes {
		if v.Name == m.Name {
			v.PersistentVolumeClaim.ClaimName = c.Name
		}
	}
	return c
}

// like returns an unbound claim with the original's name, for an empty volume like that of c.
func like(c *Claim, state State, n Note) *Claim {
	o := n.Original
	next := &Claim{APIVersion: "v1", Kind: "PersistentVolumeClaim", Spec: *c.Spec.DeepCopy()}
	next.Namespace, next.Name, next.Labels, next.Annotations = c.Namespace, o.Name, maps.Collect(maps.All(o.Labels)), maps.Collect(maps.All(o.Annotations))
	next.Labels[Label], next.Annotations[noteName], next.Annotations[pods.ReservesNote] = string(state), pods.Text(n), o.Name
	next.Spec.VolumeName, next.Spec.DataSource, next.Spec.DataSourceRef = "", nil, nil
	return next
}

// Marks returns the patch of a claim's metadata that sets its state and its note.
func Marks(state State, n Note) map[string]any {
	return map[string]any{"labels": map[string]any{Label: state}, "annotations": map[string]any{noteName: pods.Text(n)}}
}

// Unmarks returns the patch that makes a claim an ordinary one.
func Unmarks(c *Claim) map[string]any {
	patch := map[string]any{"labels": map[string]any{Label: nil}, "annotations": map[string]any{noteName: nil, pods.ReservesNote: nil}}
	o := NoteOf(c).Original
	// A StatefulSet takes its claims back by itself. If it has orphaned them and is gone, its name would get them deleted.
	o.Owners = slices.DeleteFunc(o.Owners, func(o meta.OwnerReference) bool { return o.Kind == "StatefulSet" })
	if len(o.Owners) > 0 && meta.GetControllerOf(c) == nil { // a StatefulSet that is scaled down has given it to its pod
		patch["ownerReferences"] = o.Owners
	}
	if len(o.Managers) > 0 {
		patch["managedFields"] = o.Managers
	}
	return patch
}

// Users returns the pods that have a claim, and run or may yet run.
func Users(claim string, all []core.Pod) (users []*core.Pod) {
	for i, p := range all {
		has := slices.ContainsFunc(p.Spec.Volumes, func(v core.Volume) bool {
			return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim
		})
		if has && p.Status.Phase != core.PodSucceeded && p.Status.Phase != core.PodFailed {
			users = append(users, &all[i])
		}
	}
	return users
}
