package decide

import (
	"net/http"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

// Eviction is what is known of a request to evict a pod.
type Eviction struct {
	Now       time.Time
	Pod       *core.Pod // nil if none has that name
	Namespace *core.Namespace
	Reserved  bool // a stopover is to get that name
	Cordoned  bool // the pod's node is
	ByUID     bool // the request names the pod by more than its name
	DryRun    bool
}

// Answer is the webhook's reply to an eviction. The zero value allows the eviction.
type Answer struct {
	Code  int32 // of HTTP
	Why   string
	Begin bool // the pod is to move first
}

// remembered is how long a move's outcome answers evictions. `kubectl drain` repeats them every five seconds.
const remembered = time.Minute

// Evict answers an eviction. 429 has a client try again, and `kubectl drain` takes 404 for success.
func Evict(e Eviction) Answer {
	moving := Answer{Code: http.StatusTooManyRequests, Why: "drover is moving this pod"}
	if e.Reserved || e.Pod != nil && (pods.RoleOf(e.Pod) == pods.Leaving || pods.RoleOf(e.Pod) == pods.Arriving) {
		return moving
	}
	if e.Pod == nil || e.DryRun || pods.HasEnded(e.Pod) || e.Pod.Status.Phase != core.PodRunning || pods.RoleOf(e.Pod) == pods.Left {
		return Answer{}
	}
	wish, last := pods.Setting(pods.LiveLabel, e.Pod, e.Namespace), pods.Read[pods.Outcome](e.Pod, pods.OutcomeNote)
	recent := last.Evicted && last.Name == e.Pod.Name && e.Now.Sub(last.At) < remembered
	switch {
	case wish == "" || wish == "false":
		return Answer{}
	case pods.BadLabel(e.Pod, e.Namespace) != "":
		return Answer{Code: http.StatusTooManyRequests, Why: pods.BadLabel(e.Pod, e.Namespace)}
	case recent && last.Stays == "" && !e.Cordoned && !e.ByUID:
		return Answer{Code: http.StatusNotFound, Why: "drover has moved this pod to " + e.Pod.Spec.NodeName}
	case recent && last.Stays != "" && wish == "only":
		return Answer{Code: http.StatusTooManyRequests, Why: "this pod may only move live, and cannot: " + last.Stays}
	case recent && last.Stays != "":
		return Answer{}
	}
	return Answer{Code: http.StatusTooManyRequests, Why: "drover tries to move this pod", Begin: true}
}
