// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package points forwards to worker/internal/snapshot/points.
//
// Deprecated: drover no longer uses this path.
package points

import "drover/worker/internal/snapshot/points"

const (
	Files  = points.Files
	Output = points.Output
	Tmpfs  = points.Tmpfs
)

type (
	Barrier     = points.Barrier
	Guard       = points.Guard
	GuardConfig = points.GuardConfig
	HeldOutput  = points.HeldOutput
	Kept        = points.Kept
	Memory      = points.Memory
	MoveConfig  = points.MoveConfig
	Part        = points.Part
	Party       = points.Party
	Store       = points.Store
	Taken       = points.Taken
	Taker       = points.Taker
)

var (
	Apart      = points.Apart
	CopyPath   = points.CopyPath
	Decrypt    = points.Decrypt
	ErrOver    = points.ErrOver
	KeyFor     = points.KeyFor
	NewBarrier = points.NewBarrier
	NewGuard   = points.NewGuard
	NewMemory  = points.NewMemory
	OpenStore  = points.OpenStore
	SendImages = points.SendImages
)
