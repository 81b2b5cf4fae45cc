// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package upkeep forwards to worker/internal/host/hostcommands.
//
// Deprecated: drover no longer uses this path.
package upkeep

import "drover/worker/internal/host/hostcommands"

type Runner = hostcommands.Runner
