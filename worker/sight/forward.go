// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package sight forwards to worker/internal/host/hostmounts.
//
// Deprecated: drover no longer uses this path.
package sight

import "drover/worker/internal/host/hostmounts"

type Held = hostmounts.Held

var (
	Common   = hostmounts.Common
	External = hostmounts.External
	Hold     = hostmounts.Hold
	Mounts   = hostmounts.Mounts
	Of       = hostmounts.Of
)
