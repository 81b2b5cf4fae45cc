// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package sessiontest forwards to worker/internal/session/sessiontest. Tests outside the worker get Fence here.
package sessiontest

import "drover/worker/internal/session/sessiontest"

const (
	Dead    = sessiontest.Dead
	Frozen  = sessiontest.Frozen
	Running = sessiontest.Running
	Stopped = sessiontest.Stopped
)

type (
	Copy  = sessiontest.Copy
	State = sessiontest.State
)

var (
	ErrMounted = sessiontest.ErrMounted
	Fence      = sessiontest.Fence
)
