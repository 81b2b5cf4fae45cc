// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package supervisor forwards to worker/internal/supervisor.
//
// Deprecated: drover no longer uses this path.
package supervisor

import "drover/worker/internal/supervisor"

const JournalStream = supervisor.JournalStream

type (
	Exit    = supervisor.Exit
	Manager = supervisor.Manager
	Offer   = supervisor.Offer
	Service = supervisor.Service
	State   = supervisor.State
	Watch   = supervisor.Watch
)

var (
	Booted           = supervisor.Booted
	ExamineContainer = supervisor.ExamineContainer
	JournalGreeting  = supervisor.JournalGreeting
	JudgeContainer   = supervisor.CheckContainer
	Of               = supervisor.Of
	Systemd          = supervisor.Systemd
	Unit             = supervisor.Unit
)
