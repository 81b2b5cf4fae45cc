// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package pace forwards to worker/internal/host/pace.
//
// Deprecated: drover no longer uses this path.
package pace

import "drover/worker/internal/host/pace"

const (
	Closing  = pace.Closing
	Hurrying = pace.Hurrying
	MostNice = pace.MostNice
	Pressing = pace.Pressing
	Yielding = pace.Yielding
)

type (
	CPU    = pace.CPU
	Nice   = pace.Nice
	Stance = pace.Priority
)

var (
	Load     = pace.Load
	NewCPU   = pace.NewCPU
	NewNice  = pace.NewNice
	Normally = pace.Normally
	Yield    = pace.Yield
)
