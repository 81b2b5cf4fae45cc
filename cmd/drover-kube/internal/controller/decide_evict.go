package controller

import (
	"net/http"
	"slices"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

// Eviction is what is known of a request to evict a pod.
type Eviction struct {
	Now       time.Time
	Pod       *core.Pod // nil if none has that name
	Namespace *core.Namespace
	Stopover  *core.Pod // the one that has the trees, and has that name or is to get it; or nil
	Budget    string    // says which other pod under the pod's disruption budget is moving, or is ""
	Cordoned  bool      // the pod's node is
	ByUID     bool      // the request names the pod by more than its name
	DryRun    bool
}

// Answer is the webhook's reply to an eviction. The zero value allows the eviction.
type Answer struct {
	Code  int32 // of HTTP
	Why   string
	Begin bool // the pod is to move first
	Asked bool // the stopover is to learn that its eviction was asked for
}

// remembered is how long a move's outcome answers evictions. `kubectl drain` repeats them every five seconds.
const remembered = time.Minute

var moving = Answer{Code: http.StatusTooManyRequests, Why: "drover is moving this pod"}

// evict answers an eviction. 429 has a client try again, and `kubectl drain` takes 404 for success.
func evict(e Eviction) Answer {
	if e.Stopover != nil {
		return e.ofStopover()
	}
	a := e.ofPod()
	if a.Code == 0 && e.Budget != "" {
		return Answer{Code: http.StatusTooManyRequests, Why: e.Budget}
	}
	return a
}

// ofStopover answers for a pod between two hops. One that is stuck must not block a drain.
func (e Eviction) ofStopover() Answer {
	s := e.Stopover
	m, itself := pods.Read[pods.Move](s, pods.MoveNote), e.Pod != nil && e.Pod.UID == s.UID
	switch {
	case !m.Stuck || e.DryRun:
		return moving
	case !itself && s.Spec.NodeName != m.From:
		return Answer{Code: http.StatusNotFound, Why: "drover has moved this pod to " + s.Spec.NodeName + ", as " + s.Name}
	case pods.Setting(pods.LiveLabel, s, e.Namespace) == "only" || pods.BadLabel(s, e.Namespace) != "":
		return Answer{Code: http.StatusTooManyRequests, Why: "this pod may only move live, and cannot: " + m.Failure}
	case itself && m.GivenUp:
		return Answer{}
	}
	return Answer{Code: http.StatusTooManyRequests, Why: "drover tries once more to move this pod", Asked: true}
}

func (e Eviction) ofPod() Answer {
	if e.Pod != nil && slices.Contains([]pods.Role{pods.Leaving, pods.Arriving, pods.Anchor}, pods.RoleOf(e.Pod)) {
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
