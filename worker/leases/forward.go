// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package leases forwards to worker/internal/leases.
//
// Deprecated: drover no longer uses this path.
package leases

import "drover/worker/internal/leases"

type (
	Config = leases.Config
	Holder = leases.Holder
)

var (
	Guard = leases.Guard
	Open  = leases.Open
)
