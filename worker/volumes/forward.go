// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package volumes forwards to worker/internal/files/volumes.
//
// Deprecated: drover no longer uses this path.
package volumes

import "drover/worker/internal/files/volumes"

type (
	Earlier   = volumes.Earlier
	Identity  = volumes.Identity
	Ownership = volumes.Ownership
	Volume    = volumes.Volume
)

var (
	Give       = volumes.Give
	Incoming   = volumes.Incoming
	IsInner    = volumes.IsInner
	MakeAll    = volumes.MakeAll
	Meets      = volumes.Meets
	OuterFirst = volumes.OuterFirst
	Own        = volumes.Own
	Remove     = volumes.Remove
	RemoveAll  = volumes.RemoveAll
	RemoveIn   = volumes.RemoveIn
)
