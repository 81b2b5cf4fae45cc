package workload

import (
	"fmt"
	"time"
)

// Cause says why a tree has ended.
type Cause string

const (
	Finished  Cause = "finished"  // it exited by itself, with code 0
	StoppedBy Cause = "stopped"   // somebody ended it on purpose; End.By says who
	Restarted Cause = "restarted" // its supervisor ended it in order to start another
	Crashed   Cause = "crashed"   // it exited by itself with another code, a signal ended it, or it could not start
	HostDown  Cause = "host-down" // it went down with its host
	Killed    Cause = "killed"    // drover killed it, because it could not go on
)

// End describes how one of a workload's trees has ended, and what may follow.
type End struct {
	Cause Cause     `json:"cause"`
	At    time.Time `json:"at"` // by its host's clock; it tells one end from another
	By    string    `json:"by,omitempty"`
	// Detail says how it crashed or why it was killed, such as "signal SEGV".
	Detail string `json:"detail,omitempty"`
	// Restarting says that the workload is being restarted automatically.
	Restarting bool `json:"restarting,omitempty"`
	// Armed says that the workload's host may start another tree without the coordinators. While the host is silent,
	// this end therefore does not prove that the workload is down.
	Armed bool `json:"armed,omitempty"`
}

// Failed reports whether the tree crashed or drover had to kill it. The loss of its host does not count. e may be nil.
func (e *End) Failed() bool { return e != nil && (e.Cause == Crashed || e.Cause == Killed) }

// Unfilled reports whether a recovered tree is lost because its memory could not be read. Its recovery has failed.
func (s Status) Unfilled() bool { return s.State == Lost && s.End != nil && s.End.Cause == Killed }

// Restarts reports whether another tree is on its way. e may be nil.
func (e *End) Restarts() bool { return e != nil && e.Restarting }

// Same reports whether both describe the same end. Either may be nil.
func (e *End) Same(o *End) bool { return e != nil && o != nil && e.At.Equal(o.At) }

// String returns the end as the predicate of a sentence, such as "crashed (signal SEGV)".
func (e *End) String() string {
	text := map[Cause]string{
		Finished: "finished", StoppedBy: "was stopped", Restarted: "was stopped for a restart", Crashed: "crashed",
		HostDown: "went down with its host", Killed: "was killed by drover",
	}[e.Cause]
	if text == "" { // a cause added by a later release
		text = "ended"
	}
	if e.By != "" {
		text += " by " + e.who()
	}
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	return text
}

// linuxSignals has the names of the signals from 1 on. They are the host's, whatever system a client runs on.
var linuxSignals = []string{
	"HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM", "TERM", "STKFLT",
	"CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
}

// OwnEnd returns the end of a tree that drover did not end, as far as its exit status tells. That status must be
// known: an end without one is a crash.
func OwnEnd(at time.Time, code, signal int) End {
	switch {
	case signal != 0:
		name := fmt.Sprint(signal)
		if signal > 0 && signal <= len(linuxSignals) {
			name = linuxSignals[signal-1]
		}
		return End{Cause: Crashed, At: at, Detail: "signal " + name}
	case code != 0:
		return End{Cause: Crashed, At: at, Detail: fmt.Sprint("exit code ", code)}
	}
	return End{Cause: Finished, At: at}
}
