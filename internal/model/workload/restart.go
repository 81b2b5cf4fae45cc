package workload

import (
	"strings"
	"time"

	"drover/internal/errs"
)

// Restart says when drover starts the command of a workload again. "" is never.
type Restart string

const (
	OnFailure Restart = "on-failure" // after a crash or a reboot
	Always    Restart = "always"     // also after it has finished
)

// ParseRestart reads a policy as users write it, also for docker and Kubernetes.
func ParseRestart(text string) (Restart, error) {
	switch Restart(strings.ToLower(text)) {
	case "no", "never", "":
		return "", nil
	case OnFailure, "onfailure":
		return OnFailure, nil
	case Always, "unless-stopped": // no policy restarts what drover stop has ended
		return Always, nil
	}
	if strings.HasPrefix(text, "on-failure:") {
		return "", errs.New(errs.Invalid, "%.40q: drover restarts without a limit, at growing intervals", text).WithNext("write on-failure")
	}
	return "", errs.New(errs.Invalid, "%.40q is no restart policy", text).WithNext("write no, on-failure or always")
}

// After reports whether the policy restarts a tree that ended for cause c. A tree that drover had to kill is not
// restarted: it lacked memory or files, so a person decides between a start and a recovery.
func (r Restart) After(c Cause) bool {
	return r != "" && (c == Crashed || c == HostDown) || r == Always && c == Finished
}

// The delay before a restart doubles from FirstDelay to LongestDelay while trees keep ending within SteadyAfter.
const (
	FirstDelay   = 250 * time.Millisecond
	LongestDelay = time.Minute
	SteadyAfter  = 10 * time.Second
)

// NextDelay returns how long to wait before a restart. last is the previous delay, and ran is how long the tree ran
// before it ended.
func NextDelay(last, ran time.Duration) time.Duration {
	if ran >= SteadyAfter {
		return FirstDelay
	}
	return min(max(2*last, FirstDelay), LongestDelay)
}

// Resolved is what the first host has looked up for a workload, so that any host can start it again in the same way.
type Resolved struct {
	Image  *Image   `json:"image,omitempty"`
	Groups []int    `json:"groups,omitempty"` // of the user
	Env    []string `json:"env,omitempty"`    // the user's HOME, USER and LOGNAME
}

// Image holds the defaults of an OCI image.
type Image struct {
	Command []string `json:"command,omitempty"`
	Env     []string `json:"env,omitempty"`
	User    string   `json:"user,omitempty"`
	Dir     string   `json:"dir,omitempty"`
}

func (s Spec) checkRestart() error {
	switch {
	case s.Restart == "":
	case !s.Traits().Sandboxed:
		return errs.New(errs.Invalid, "service %s is adopted: its service manager decides about restarts", s.Name)
	case s.Restart != OnFailure && s.Restart != Always:
		return errs.New(errs.Invalid, "service %s: %.40q is no restart policy", s.Name, s.Restart).WithNext("write on-failure or always")
	}
	return nil
}
