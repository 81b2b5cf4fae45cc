package workload

import "strings"

// who returns By for display. It shortens an operator's principal, operator:NAME:LEVEL, to the name.
func (e *End) who() string {
	if parts := strings.Split(e.By, ":"); len(parts) == 3 && parts[0] == "operator" {
		return parts[1]
	}
	return e.By
}

// Brief returns the end for a table's cell, such as "crashed, signal SEGV".
func (e *End) Brief() string {
	text := string(e.Cause)
	switch e.Cause {
	case HostDown:
		text = "went down with its host"
	case Killed:
		text = "killed by drover"
	default:
		if e.By != "" {
			text += " by " + e.who()
		}
	}
	if e.Detail != "" {
		text += ", " + e.Detail
	}
	return text
}

// Shown returns the name under which all views display the state. It is "restarting" if the tree has exited and is
// being restarted. end may be nil.
func (s State) Shown(end *End) string {
	if s == Exited && end.Restarts() {
		return "restarting"
	}
	return string(s)
}

// Text returns Shown, with the cause of an exit that no restart follows: "exited (crashed, signal SEGV)".
func (s State) Text(end *End) string {
	if s == Exited && end != nil && !end.Restarting {
		return "exited (" + end.Brief() + ")"
	}
	return s.Shown(end)
}

// HowToStop returns the commands that end a service in this state. A paused one has to run before it can save its data.
func (s State) HowToStop(name string) string {
	if s == Stopped {
		return "drover continue " + name + ", then drover stop " + name
	}
	return "drover stop " + name
}
