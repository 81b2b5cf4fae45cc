// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package inflight forwards to worker/internal/network/inflight.
//
// Deprecated: drover no longer uses this path.
package inflight

import "drover/worker/internal/network/inflight"

type (
	Gate = inflight.Gate
	Tree = inflight.Tree
)

var Shut = inflight.Shut
