package pods

import (
	"cmp"
	"slices"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// A replacement gets as few rules of its own as possible, and usually none in a drain. Karpenter starts no node for a pod
// whose required affinity names nodes, whether by matchFields or by their host names.

const (
	// LeavesLabel has the UID of a pod whose replacement needs an anti-affinity to keep off its node.
	LeavesLabel = "drover.dev/leaves"
	// toleratesNote marks a stopover that has got anyTaint.
	toleratesNote = "drover.dev/tolerates"
)

var anyTaint = core.Toleration{Operator: core.TolerationOpExists, Effect: core.TaintEffectNoSchedule}

// Nodes sorts the nodes that a pod's own rules admit it to, if they have room.
type Nodes struct {
	Own   bool     // the pod's node is among them
	Avoid []string // its trees cannot or should not go there
	Open  []string // the others
}

// Survey sorts the nodes for a pod's next replacement. unfit has those that drover cannot use.
func Survey(p *core.Pod, m Move, all []core.Node, unfit map[string]string) (nodes Nodes) {
	own := p.DeepCopy()
	unplace(own)
	rules := nodeaffinity.GetRequiredNodeAffinity(own)
	for _, n := range all {
		taints := n.Spec.Taints
		if n.Spec.Unschedulable {
			taints = append(slices.Clone(taints), core.Taint{Key: core.TaintNodeUnschedulable, Effect: core.TaintEffectNoSchedule})
		}
		_, tainted := scheduling.FindMatchingUntoleratedTaint(klog.Background(), taints, own.Spec.Tolerations,
			func(t *core.Taint) bool { return t.Effect != core.TaintEffectPreferNoSchedule }, true)
		matches, _ := rules.Match(&n) // invalid rules match no node
		switch {
		case tainted || !matches:
		case n.Name == p.Spec.NodeName:
			nodes.Own = true
		case unfit[n.Name] != "", n.Name == m.From && m.Attempt < Attempts:
			nodes.Avoid = append(nodes.Avoid, n.Name)
		case m.Target() == "" || m.Target() == n.Name || !IsStopover(p):
			nodes.Open = append(nodes.Open, n.Name)
		}
	}
	return nodes
}

// Target returns the node that the pod must end on, or "". After some attempts a stopover takes any, to get its name back.
func (m Move) Target() string {
	if m.Attempt >= Attempts {
		return ""
	}
	return m.To
}

// unplace removes the rules that place has added.
func unplace(p *core.Pod) {
	s := &p.Spec
	if _, added := p.Annotations[toleratesNote]; added {
		s.Tolerations = slices.DeleteFunc(s.Tolerations, func(t core.Toleration) bool { return t == anyTaint })
	}
	if _, added := p.Annotations[affinityNote]; added && s.Affinity != nil {
		s.Affinity.NodeAffinity = Read[*core.NodeAffinity](p, affinityNote)
	}
	if s.Affinity != nil && s.Affinity.PodAntiAffinity != nil {
		terms := &s.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
		*terms = slices.DeleteFunc(*terms, func(t core.PodAffinityTerm) bool {
			return t.LabelSelector != nil && t.LabelSelector.MatchLabels[LeavesLabel] != ""
		})
	}
	delete(p.Annotations, toleratesNote)
	delete(p.Annotations, affinityNote)
}

// place adds the rules that take r, the replacement of p, to the right node.
func place(r, p *core.Pod, m Move, nodes Nodes) {
	switch to := m.Target(); {
	case m.Back && !m.Copies:
		r.Spec.NodeName = m.From
		return
	case m.Back: // only the scheduler has claims bound
		if !slices.Contains(r.Spec.Tolerations, anyTaint) {
			r.Spec.Tolerations, r.Annotations[toleratesNote] = append(r.Spec.Tolerations, anyTaint), ""
		}
		require(r, core.NodeSelectorOpIn, m.From)
		return
	case to != "" && IsStopover(r): // from there it could not go there
		preferOthers(r, to)
	case to != "":
		require(r, core.NodeSelectorOpIn, to)
	}
	for _, node := range nodes.Avoid {
		if m.Anywhere {
			preferOthers(r, node)
		} else {
			require(r, core.NodeSelectorOpNotIn, node)
		}
	}
	if nodes.Own {
		a := affinityOf(r)
		a.PodAntiAffinity = cmp.Or(a.PodAntiAffinity, &core.PodAntiAffinity{})
		terms := &a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
		*terms = append(*terms, core.PodAffinityTerm{
			TopologyKey: core.LabelHostname, LabelSelector: &meta.LabelSelector{MatchLabels: map[string]string{LeavesLabel: string(p.UID)}},
		})
	}
}

func affinityOf(p *core.Pod) *core.Affinity {
	p.Spec.Affinity = cmp.Or(p.Spec.Affinity, &core.Affinity{})
	return p.Spec.Affinity
}

// nodeAffinityOf returns a pod's node affinity for a change, after saving it for unplace.
func nodeAffinityOf(p *core.Pod) *core.NodeAffinity {
	a := affinityOf(p)
	if _, saved := p.Annotations[affinityNote]; !saved {
		p.Annotations[affinityNote] = Text(a.NodeAffinity)
	}
	a.NodeAffinity = cmp.Or(a.NodeAffinity, &core.NodeAffinity{})
	return a.NodeAffinity
}

func byName(op core.NodeSelectorOperator, node string) []core.NodeSelectorRequirement {
	return []core.NodeSelectorRequirement{{Key: meta.ObjectNameField, Operator: op, Values: []string{node}}}
}

func require(p *core.Pod, op core.NodeSelectorOperator, node string) {
	a := nodeAffinityOf(p)
	required := cmp.Or(a.RequiredDuringSchedulingIgnoredDuringExecution, &core.NodeSelector{NodeSelectorTerms: make([]core.NodeSelectorTerm, 1)})
	for i, t := range required.NodeSelectorTerms {
		required.NodeSelectorTerms[i].MatchFields = slices.Concat(t.MatchFields, byName(op, node))
	}
	a.RequiredDuringSchedulingIgnoredDuringExecution = required
}

func preferOthers(p *core.Pod, node string) {
	terms := &nodeAffinityOf(p).PreferredDuringSchedulingIgnoredDuringExecution
	*terms = append(*terms, core.PreferredSchedulingTerm{Weight: 100, Preference: core.NodeSelectorTerm{MatchFields: byName(core.NodeSelectorOpNotIn, node)}})
}
