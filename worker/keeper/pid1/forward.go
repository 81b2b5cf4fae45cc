// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package pid1 forwards to worker/internal/keeper/pid1.
//
// Deprecated: drover no longer uses this path.
package pid1

import "drover/worker/internal/keeper/pid1"

const (
	Killed = pid1.Killed
	LogFD  = pid1.LogFD
)

var (
	ListenForLog = pid1.ListenForLog
	Mask         = pid1.Mask
	Program      = pid1.Program
)
