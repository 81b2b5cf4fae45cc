// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package pids forwards to worker/internal/tree/pids.
//
// Deprecated: drover no longer uses this path.
package pids

import "drover/worker/internal/tree/pids"

const Counter = pids.Counter

type Host = pids.Host

var Read = pids.Read
