package restart

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
)

// bySignal is what a shell or a JVM adds to the number of a fatal signal to make its exit code.
const bySignal = 128

// Exit is how a process has ended.
type Exit struct {
	Known  bool
	Code   int
	Signal int
}

// Ordinary reports whether an exit is known to be how a program stops on the signal sent: with code 0, by the signal, or
// with 128 plus its number.
func (e Exit) Ordinary(sent unix.Signal) bool {
	return e.Known && (e.Code == 0 && e.Signal == 0 || sent != unix.SIGKILL && (e.Signal == int(sent) || e.Code == bySignal+int(sent)))
}

func (e Exit) String() string {
	switch {
	case !e.Known:
		return "exit status unknown"
	case e.Signal != 0:
		return "signal " + cmp.Or(strings.TrimPrefix(unix.SignalName(unix.Signal(e.Signal)), "SIG"), strconv.Itoa(e.Signal))
	}
	return fmt.Sprint("exit code ", e.Code)
}

// ManagerPolicy is a value of systemd's Restart=, such as "always". Those of containers are translated to it.
type ManagerPolicy string

// Restarts reports whether the policy starts a service again after the exit e. SIGTERM counts as a deliberate stop, as by
// `systemctl stop`.
func (p ManagerPolicy) Restarts(e Exit) bool {
	clean := e.Known && e.Code == 0 && slices.Contains([]int{0, int(unix.SIGHUP), int(unix.SIGINT), int(unix.SIGTERM), int(unix.SIGPIPE)}, e.Signal)
	switch p {
	case "always":
		return e.Signal != int(unix.SIGTERM)
	case "on-success":
		return clean && e.Signal != int(unix.SIGTERM)
	case "on-failure":
		return !clean
	case "on-abnormal", "on-abort":
		return !clean && e.Signal != 0
	}
	return false
}

// ManagerStatus is what a service manager says of a service at one moment.
type ManagerStatus struct {
	Policy        ManagerPolicy
	Exit          Exit      // of the last main process
	Failure       string    // why the last run has failed, in the manager's word, or ""
	Began         time.Time // of the last start
	Up            bool      // a start is complete
	HasProcess    bool      // the service has a main process
	Starting      bool      // a start is under way or scheduled
	Undecided     bool      // the manager has not decided about a restart yet
	StopOrdered   bool      // the last main process was ended on somebody's order
	AutoRestarted bool      // Policy has started the present main process
}

// restarts reports whether the manager is about to have another tree of a service whose last one came to that end.
func (m ManagerStatus) restarts(s State, end workload.End) bool {
	exit := s.Exit
	if !exit.Known {
		exit = m.Exit
	}
	return s.StartDue || m.Up || m.Starting || m.Undecided && !m.StopOrdered && end.Cause != workload.StoppedBy && m.Policy.Restarts(exit)
}

// orderly reports whether an exit is known to be how programs end when they are told to.
func (e Exit) orderly() bool { return e.Ordinary(unix.SIGTERM) || e.Ordinary(unix.SIGINT) }

// isOfLaterRun reports whether m.Failure and m.Exit are about a run after the tree that came to that end and exit. The
// times alone cannot tell: end.At is when drover noticed the exit, which may be after the next run has failed.
func (m ManagerStatus) isOfLaterRun(exit Exit, end workload.End) bool {
	differs := m.Exit.Known && !m.Exit.orderly() || !m.Exit.Known && !m.StopOrdered // systemd forgets the exit at a start
	return exit.orderly() && (m.Began.After(end.At) || differs && m.Failure != "timeout")
}

// failedStart returns why the start after a tree's end has failed, or "". s is the state of a service without a tree.
func (m ManagerStatus) failedStart(s State) string {
	why := m.Failure
	if !s.IsUnit && m.Exit.Known && !m.Exit.orderly() && !m.HasProcess { // a container's manager has no word for that
		why = cmp.Or(why, m.Exit.String())
	}
	expected := s.End.Restarting && !m.Starting && !m.HasProcess
	switch {
	case s.End.Failed():
		// It keeps its cause, unless that is only the signal with which a restart has ended it.
		if s.Exit.Signal == int(unix.SIGTERM) && s.End.Detail == s.Exit.String() && !m.Starting && m.isOfLaterRun(s.Exit, *s.End) {
			return why
		}
	case expected, m.Began.After(s.End.At), s.End.Cause != workload.HostDown && m.isOfLaterRun(s.Exit, *s.End):
		return why
	}
	return ""
}
