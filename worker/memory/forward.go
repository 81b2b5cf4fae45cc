// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package memory forwards to worker/internal/tree/memory.
//
// Deprecated: drover no longer uses this path.
package memory

import "drover/worker/internal/tree/memory"

type Gauge = memory.Gauge

var Of = memory.Of
