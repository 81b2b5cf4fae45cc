// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package doctor forwards to worker/internal/doctor.
//
// Deprecated: drover no longer uses this path.
package doctor

import "drover/worker/internal/doctor"

type (
	Doctor = doctor.Doctor
	Tunnel = doctor.Tunnel
)

var (
	Configuration = doctor.Configuration
	FindToCopy    = doctor.FindToCopy
	Frozen        = doctor.Frozen
	Lacking       = doctor.Lacking
	Listening     = doctor.Listening
	Look          = doctor.DumpOptions
	Reconfigured  = doctor.Reconfigured
	Vacant        = doctor.Vacant
	Wants         = doctor.Wants
)
