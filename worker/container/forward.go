// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package container forwards to worker/internal/container.
//
// Deprecated: drover no longer uses this path.
package container

import "drover/worker/internal/container"

const (
	MendUnit    = container.FixUnit
	QuadletDir  = container.QuadletDir
	StagedLayer = container.StagedLayer
	StagedLog   = container.StagedLog
)

type (
	Bind     = container.Bind
	Remark   = container.Finding
	Report   = container.Report
	Streams  = container.Streams
	UnitFile = container.UnitFile
)

var (
	IDIn     = container.IDIn
	MayCarry = container.MayCarry
	Refusal  = container.Refusal
)
