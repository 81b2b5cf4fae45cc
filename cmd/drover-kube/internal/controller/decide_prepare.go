package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

const (
	// slow is the age from which a replacement that does not run yet needs an explanation.
	slow = 20 * time.Second
	// nodeWithin is how long a new node may take to come, and then to be set up.
	nodeWithin = 10 * time.Minute
	// noPlace is the time that an autoscaler gets to notice a replacement. They scan every ten seconds.
	noPlace      = 30 * time.Second
	volumeWithin = 2 * time.Minute
)

// prepare is next until the migration is admitted.
func (v View) prepare(a pods.Arrival) Action {
	if !v.leaves() || pods.HasEnded(v.Old) {
		return Failed(v, pods.ByEnd, "the pod that it replaces has ended")
	}
	m, node := v.move(), v.New.Spec.NodeName
	starting, _ := pods.Starting(v.Old)
	switch {
	case m.Next == "":
		m.Next = v.New.UID
		return Action{Kind: NoteMove, Move: m}
	case m.Next != v.New.UID:
		return Failed(v, pods.ByReplacement, "the pod has another replacement")
	case m.Back && !v.Anchored:
		return Failed(v, pods.ByReplacement, "it does not return to "+m.From+", which has had none of its pods meanwhile")
	case broken(v.New) != "":
		return Failed(v, pods.ByReplacement, "its replacement on "+node+" has failed: "+broken(v.New))
	case node == "":
		return v.unscheduled(m)
	case starting != "":
		return Failed(v, pods.ByStart, "container "+starting+" is starting again")
	}
	if wait, waits := v.awaitPlaceholders(); waits && !a.Ordered {
		return wait
	}
	switch {
	case pods.Differs(v.Old, v.New) != "":
		return Failed(v, pods.ByReplacement, pods.Differs(v.Old, v.New))
	case !v.Turn.IsZero() && v.Now.Sub(v.Turn) > placeholdersWithin:
		return Failed(v, pods.ByDrover, fmt.Sprintf("its migration has not begun within %s: see its events", placeholdersWithin))
	case !a.Ordered:
		a.Ordered, a.Unready = true, !pods.Is(v.Old, core.ContainersReady)
		return Action{Kind: Adopt, Arrival: a}
	case a.HidesEnd(v.Old) && !pods.IsHeld(v.Old):
		return Action{Kind: Hold}
	}
	return Action{Kind: Migrate, Arrival: a}
}

// unscheduled is next for a replacement without a node.
func (v View) unscheduled(m pods.Move) Action {
	scheduled, age, limit := pods.Condition(v.New, core.PodScheduled), v.Now.Sub(v.New.CreationTimestamp.Time), noPlace
	refused := scheduled.Reason == core.PodReasonUnschedulable
	switch {
	case !refused && age < slow:
		return Action{Kind: Wait}
	case !refused || v.New.Status.NominatedNodeName != "":
		limit = placeholdersWithin
	case strings.Contains(strings.ToLower(scheduled.Message), "persistentvolumeclaim"): // it is not bound yet, or not seen
		limit = volumeWithin
	case v.MayReturn() || v.mayWiden(m):
		limit = time.Second
	case v.Place.Coming && !m.Back && m.Target() == "", m.Stuck && !v.isAsked(m):
		limit = nodeWithin
	}
	why := cmp.Or(scheduled.Message, "the scheduler has not placed it, or its volumes are not ready")
	if age > limit {
		return Failed(v, pods.ByNoNode, "no other node can take it: "+why)
	}
	return Action{Kind: Wait, Usual: true, Why: fmt.Sprintf("its replacement waits up to %s for a node: %s", limit, why)}
}

// awaitPlaceholders returns the step for a replacement that has a node, unless it is ready for the trees.
func (v View) awaitPlaceholders() (_ Action, waits bool) {
	node, probes := v.New.Spec.NodeName, pods.ReadyWithin(v.New)
	age := v.Now.Sub(cmp.Or(pods.Condition(v.New, core.PodScheduled).LastTransitionTime, v.New.CreationTimestamp).Time)
	runs := pods.NotRunning(v.New) == "" && len(v.New.Status.PodIPs) > 0
	why := "its replacement has not started on " + node + ": " + cmp.Or(v.Place.Event, "see the events of "+v.New.Name)
	switch {
	case v.Place.Unfit != "" && v.Place.Young:
		return Action{Kind: Wait, Usual: true, Why: "it waits for the new node " + node + ", which " + v.Place.Unfit}, true
	case v.Place.Unfit != "":
		return Failed(v, pods.ByReplacement, "node "+node+" "+v.Place.Unfit), true
	case !runs && (age > placeholdersWithin+probes || lacksObject(v.Place.Event)):
		return Failed(v, pods.ByReplacement, why), true
	case !runs && age > slow:
		return Action{Kind: Wait, Usual: true, Why: why}, true
	case !runs:
		return Action{Kind: Wait}, true
	}
	ran := v.Now.Sub(pods.Status(v.New, v.New.Spec.Containers[0].Name).State.Running.StartedAt.Time)
	switch {
	case pods.Is(v.New, core.ContainersReady) || ran > probes+slow: // a probe may ask something that no placeholder answers
		return Action{}, false
	case ran > 5*time.Second:
		return Action{Kind: Wait, Usual: true, Why: "it runs on until the delays of its probes have passed on " + node}, true
	}
	return Action{Kind: Wait}, true
}

// lacksObject reports whether the kubelet's event says that a volume's Secret or ConfigMap is gone, or one of its keys.
func lacksObject(event string) bool {
	return strings.HasPrefix(event, "MountVolume.SetUp failed") && (strings.HasSuffix(event, `" not found`) || strings.Contains(event, "non-existent"))
}

// hopeless are the reasons for which a container waits for a person.
var hopeless = []string{"ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName", "RunContainerError", "CreateContainerConfigError", "CreateContainerError"}

// broken returns why a replacement will never have its placeholder processes, or "". Each can be made once.
func broken(p *core.Pod) string {
	if pods.HasEnded(p) {
		return cmp.Or(p.Status.Message, "it has ended")
	}
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		switch waits, ended := s.State.Waiting, cmp.Or(s.LastTerminationState.Terminated, s.State.Terminated); {
		case ended != nil && (ended.ExitCode != 0 || s.RestartCount > 0):
			return strings.TrimSpace(fmt.Sprintf("container %s has ended with %d. %s", s.Name, ended.ExitCode, ended.Message))
		case waits != nil && slices.Contains(hopeless, waits.Reason):
			return cmp.Or(waits.Message, waits.Reason)
		}
	}
	return ""
}
