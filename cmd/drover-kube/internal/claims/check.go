package claims

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	storage "k8s.io/api/storage/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	scheduling "k8s.io/component-helpers/scheduling/corev1"

	"drover/cmd/drover-kube/internal/pods"
)

// Cluster is what decides whether a claim can get new volumes.
type Cluster struct {
	Class   *storage.StorageClass   // the claim's, or nil
	Pods    []core.Pod              // of its namespace
	Nodes   []core.Node             // all
	Volumes []core.PersistentVolume // all, if IsStatic
}

// IsStatic reports whether the volumes of a class are made in advance. class may be nil.
func IsStatic(class *storage.StorageClass) bool {
	return class != nil && class.Provisioner == "kubernetes.io/no-provisioner"
}

// chosenNote marks a claim whose manifest has left the choice of its volume to Kubernetes.
const chosenNote = "pv.kubernetes.io/bound-by-controller"

// Refusal returns why the claim of a pod cannot be copied, or "".
func (m Mounted) Refusal(p *core.Pod, in Cluster) string {
	why := cmp.Or(m.Contested(p, in.Pods), m.unfit(p))
	if why == "" && !pods.IsStopover(p) {
		why = m.lacksVolumes(p, in)
	}
	if why == "" {
		return ""
	}
	return fmt.Sprintf("claim %s is ReadWriteOnce, and cannot be copied: %s", m.Claim.Name, why)
}

// Contested names another pod that has the claim, or returns "".
func (m Mounted) Contested(p *core.Pod, all []core.Pod) string {
	for _, other := range Users(m.Claim.Name, all) {
		if other.UID != p.UID {
			return "pod " + other.Name + " uses it too"
		}
	}
	return ""
}

func (m Mounted) unfit(p *core.Pod) string {
	mounted := slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c core.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(mount core.VolumeMount) bool { return mount.Name == m.Name })
	})
	for _, v := range p.Spec.Volumes {
		switch c := v.PersistentVolumeClaim; {
		case c == nil || c.ClaimName != m.Claim.Name:
		case v.Name != m.Name:
			return "the pod has it as two volumes"
		case c.ReadOnly:
			return "the pod has it read-only; say that in its volumeMounts instead"
		}
	}
	switch {
	case m.Volume == nil || m.Claim.DeletionTimestamp != nil:
		return "it has no volume, or is being deleted"
	case !mounted:
		return "no container mounts it"
	case m.Claim.Annotations[chosenNote] == "":
		return "it asks for the volume " + m.Volume.Name + " by name"
	}
	return ""
}

// lacksVolumes returns why the claim's class would not give each hop a volume of its own, or "".
func (m Mounted) lacksVolumes(p *core.Pod, in Cluster) string {
	class := in.Class
	if class == nil {
		return "it has no storage class that could give it another volume"
	}
	for name, value := range class.Parameters {
		choosesPath := strings.HasSuffix(strings.ToLower(name), "pathpattern") || strings.EqualFold(name, "subDir")
		if choosesPath && !strings.Contains(value, "PVName") && !strings.Contains(value, "pv.metadata.name") {
			return fmt.Sprintf("class %s may give two volumes one directory, by its parameter %s", class.Name, name)
		}
	}
	waits := class.VolumeBindingMode != nil && *class.VolumeBindingMode == storage.VolumeBindingWaitForFirstConsumer
	if !waits && !slices.ContainsFunc(in.Nodes, func(n core.Node) bool { return n.Name != p.Spec.NodeName && reaches(&n, m.Volume) }) {
		return "class " + class.Name + " may put the new volume on the same node; it needs volumeBindingMode: WaitForFirstConsumer"
	}
	if IsStatic(class) && !m.hasFreeVolumes(p, in) {
		return "class " + class.Name + " has too few free volumes of its size; it needs one each on two other nodes, or two on another node and one on this"
	}
	return ""
}

func (m Mounted) hasFreeVolumes(p *core.Pod, in Cluster) bool {
	selector, err := meta.LabelSelectorAsSelector(cmp.Or(m.Claim.Spec.Selector, &meta.LabelSelector{}))
	own, volumes, nodes := false, map[string]bool{}, map[string]bool{}
	for _, v := range in.Volumes {
		if err != nil || v.Spec.ClaimRef != nil || v.Spec.StorageClassName != in.Class.Name || m.Exceeds(&v) || !selector.Matches(labels.Set(v.Labels)) {
			continue
		}
		known := false
		for _, n := range in.Nodes {
			if !reaches(&n, &v) {
				continue
			}
			if known = true; n.Name == p.Spec.NodeName {
				own = true
			} else if !n.Spec.Unschedulable {
				volumes[v.Name], nodes[n.Name] = true, true
			}
		}
		if !known { // its node may be coming
			volumes[v.Name] = true
		}
	}
	return len(volumes) > 1 && (len(nodes) > 1 || own)
}

// Exceeds reports whether the original volume is larger than another, by more than disks of one size differ.
func (m Mounted) Exceeds(other *core.PersistentVolume) bool {
	return m.original().Bytes/10*9 > other.Spec.Capacity.Storage().Value()
}

// reaches reports whether a node can mount a volume.
func reaches(n *core.Node, v *core.PersistentVolume) bool {
	a := v.Spec.NodeAffinity
	if a == nil || a.Required == nil {
		return true
	}
	matches, _ := scheduling.MatchNodeSelectorTerms(n, a.Required) // invalid terms match no node
	return matches
}
