package pods

import (
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// held is the condition of a leaving pod whose status only drover-kube may change; see the policy drover-status. The
// kubelet would make it ready again, and report the end of its containers as a crash.
const held core.PodConditionType = "drover.dev/status-held"

// Is reports whether a condition of a pod is true.
func Is(p *core.Pod, kind core.PodConditionType) bool {
	return Condition(p, kind).Status == core.ConditionTrue
}

// IsHeld reports whether the kubelet is kept from changing a pod's status.
func IsHeld(p *core.Pod) bool { return Is(p, held) }

// IsWithdrawn reports whether a pod is kept out of its Services and of its budget's healthy pods.
func IsWithdrawn(p *core.Pod) bool { return IsHeld(p) && !Is(p, core.PodReady) }

// Conditions is a patch of a pod's conditions.
type Conditions = []map[string]any

const withdrawn = "Moving"

func condition(kind core.PodConditionType, status core.ConditionStatus, reason string, now time.Time) map[string]any {
	return map[string]any{"type": kind, "status": status, "reason": reason, "lastTransitionTime": meta.NewTime(now)}
}

// Open returns the patch after which IsOpen is true.
func Open(now time.Time) Conditions { return Conditions{condition(Gate, core.ConditionTrue, "", now)} }

// Hold returns the patch after which IsHeld is true.
func Hold(now time.Time) Conditions { return Conditions{condition(held, core.ConditionTrue, "", now)} }

// Withdraw returns the patch after which IsWithdrawn is true.
func Withdraw(p *core.Pod, now time.Time) Conditions {
	if !Is(p, core.PodReady) {
		return Hold(now)
	}
	return append(Hold(now), condition(core.PodReady, core.ConditionFalse, withdrawn, now))
}

// Reinstate returns the patch that undoes Hold and Withdraw. The kubelet would take ten seconds to make the pod ready.
func Reinstate(p *core.Pod, now time.Time) Conditions {
	patch := Conditions{{"type": held, "$patch": "delete"}}
	if Condition(p, core.PodReady).Reason == withdrawn {
		patch = append(patch, condition(core.PodReady, core.ConditionTrue, "", now))
	}
	return patch
}

// Starting returns a running container that has not passed its startup probe, and when it began. The name is "" if there
// is none.
func Starting(p *core.Pod) (name string, since time.Time) {
	for _, c := range Running(p) {
		if s := Status(p, c.Name); c.StartupProbe != nil && s.State.Running != nil && !isSet(s.Started) {
			return c.Name, s.State.Running.StartedAt.Time
		}
	}
	return "", time.Time{}
}

// ReadyWithin returns how long the kubelet may take to find a pod ready whose probes all pass. Sidecars start in turn.
func ReadyWithin(p *core.Pod) (sum time.Duration) {
	for _, c := range Running(p) {
		for _, probe := range []*core.Probe{c.StartupProbe, c.ReadinessProbe} {
			if probe != nil {
				sum += time.Duration(probe.InitialDelaySeconds+(probe.SuccessThreshold+1)*probe.PeriodSeconds) * time.Second
			}
		}
	}
	return sum
}

// UnreadyWithin returns how long the kubelet may take to find that a pod's readiness probes fail.
func UnreadyWithin(p *core.Pod) (longest time.Duration) {
	for _, c := range Running(p) {
		if probe := c.ReadinessProbe; probe != nil {
			longest = max(longest, time.Duration((probe.FailureThreshold+1)*max(probe.PeriodSeconds, probe.TimeoutSeconds))*time.Second)
		}
	}
	return longest
}
