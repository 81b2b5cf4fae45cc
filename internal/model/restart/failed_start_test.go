package restart

import (
	"testing"
	"time"

	"drover/internal/model/workload"
)

// The manager's next run may fail before drover has noticed the end of the last one, between its questions, or after them.
func TestAFailedStartIsACrashWheneverTheEndBeforeItIsNoticed(t *testing.T) {
	noticed := time.Unix(1e9, 0)
	zero, term, one := Exit{Known: true}, Exit{Known: true, Signal: 15}, Exit{Known: true, Code: 1}
	restarting := ManagerStatus{StopOrdered: true, Starting: true}
	for _, exit := range []Exit{zero, term, {Known: true, Code: 143}} {
		for _, began := range []time.Time{noticed.Add(-time.Second), noticed.Add(time.Second)} {
			for _, ownExit := range []Exit{one, {}} { // ExecStartPre= fails without a main process
				failed := ManagerStatus{Failure: "exit-code", Exit: ownExit, Began: began}
				for _, first := range []ManagerStatus{failed, restarting, {HasProcess: true}} {
					s := endAndPoll(State{IsUnit: true}, noticed, exit, first, failed)
					if s.End.Cause != workload.Crashed || s.End.Detail != "its start has failed: exit-code" && exit.Code != 143 {
						t.Errorf("%s, the next start at %s, first %+v: it %s", exit, began.Sub(noticed), first, s.End)
					}
				}
			}
		}
	}
	if s := endAndPoll(State{IsUnit: true}, noticed, Exit{}, restarting, ManagerStatus{Failure: "exit-code", Exit: one, Began: noticed}); !s.End.Failed() {
		t.Errorf("without an exit status it %s", s.End)
	}
	if s := endAndPoll(State{}, noticed, zero, restarting, ManagerStatus{Exit: one}); s.End.Detail != "its start has failed: exit code 1" {
		t.Errorf("a container %s", s.End)
	}
}

func TestAnOrderlyStopIsNoFailedStart(t *testing.T) {
	now, jvm := time.Unix(1e9, 0), Exit{Known: true, Code: 143}
	stopped := ManagerStatus{StopOrdered: true, Exit: jvm, Began: now.Add(-time.Hour)}
	if s := endAndPoll(State{}, now, jvm, stopped, stopped); s.End.Cause != workload.StoppedBy {
		t.Errorf("a container %s", s.End)
	}
	stopped.Failure = "exit-code"
	if s := endAndPoll(State{IsUnit: true}, now, jvm, stopped, stopped); s.End.Cause != workload.StoppedBy {
		t.Errorf("a unit %s", s.End)
	}
}

// endAndPoll ends the tree of a service whose manager then says first, and later on last.
func endAndPoll(s State, at time.Time, exit Exit, first, last ManagerStatus) State {
	s.Tree, s.Managed = workload.Running, true
	s, _ = Next(s, TreeEnded{At: at, Exit: exit, ShuttingDown: Is(false), Manager: Is(&first), StoppedWith: Is("")})
	s, _ = Next(s, ManagerPolled{Now: at.Add(time.Minute), Manager: last})
	return s
}
