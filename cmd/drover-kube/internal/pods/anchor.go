package pods

import (
	core "k8s.io/api/core/v1"

	"drover/internal/model/workload"
)

// anchorsNote has the Key of an anchor's move.
const anchorsNote = "drover.dev/anchors"

// Key returns what the pods of all hops of one move have in common.
func Key(p *core.Pod) string {
	switch RoleOf(p) {
	case Anchor:
		return p.Annotations[anchorsNote]
	case Arriving:
		return p.Namespace + "/" + Read[Arrival](p, ArrivalNote).Name
	}
	return p.Namespace + "/" + Read[Move](p, MoveNote).Name
}

// NewAnchor returns a pod that stays on p's node while p's stopover may have to return there. A drainer that lists the
// node's pods would switch it off otherwise. The anchor has only a placeholder process, and starts no program.
func NewAnchor(p *core.Pod) *core.Pod {
	c := p.Spec.Containers[0].DeepCopy()
	if sc := c.SecurityContext; sc != nil && sc.Capabilities != nil { // the policy drover-limits allows it none
		sc.Capabilities.Add = nil
	}
	return &core.Pod{
		APIVersion: "v1", Kind: "Pod",
		Name:   derivedName(p.Name, "-anchor-"+string(p.UID[:5])),
		Labels: map[string]string{RoleLabel: string(Anchor), LiveLabel: "false"},
		Annotations: map[string]string{
			anchorsNote: Key(p), workload.PodAnnotation: Text(workload.Replacement{Placeholders: map[string]workload.Probes{c.Name: {}}}),
		},
		Spec: core.PodSpec{
			NodeName: p.Spec.NodeName, RuntimeClassName: new(RuntimeClass), AutomountServiceAccountToken: new(false), TerminationGracePeriodSeconds: new(int64(0)),
			SecurityContext: p.Spec.SecurityContext, ImagePullSecrets: p.Spec.ImagePullSecrets,
			Tolerations: []core.Toleration{{Operator: core.TolerationOpExists, Effect: core.TaintEffectNoExecute}},
			Containers: []core.Container{{
				Name: c.Name, Image: c.Image, ImagePullPolicy: core.PullIfNotPresent, Command: c.Command, Args: c.Args, SecurityContext: c.SecurityContext,
			}},
		},
	}
}

// NeedsAnchor reports whether a pod is a stopover that may return to its first node, or is there.
func NeedsAnchor(p *core.Pod) bool {
	m := Read[Move](p, MoveNote)
	return IsStopover(p) && RoleOf(p) != Left && (!m.Stuck || p.Spec.NodeName == m.From)
}
