// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package mounts forwards to worker/internal/host/mounts.
//
// Deprecated: drover no longer uses this path.
package mounts

import "drover/worker/internal/host/mounts"

type (
	Place = mounts.Place
	Table = mounts.Table
)

var (
	Bare    = mounts.Bare
	Below   = mounts.Below
	Inside  = mounts.Inside
	Of      = mounts.Of
	Own     = mounts.Own
	Resolve = mounts.Resolve
	RootOf  = mounts.RootOf
)
