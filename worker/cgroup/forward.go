// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package cgroup forwards to worker/internal/tree/cgroup.
//
// Deprecated: drover no longer uses this path.
package cgroup

import "drover/worker/internal/tree/cgroup"

type (
	Group    = cgroup.Group
	Throttle = cgroup.Throttle
)

var (
	For         = cgroup.For
	Mount       = cgroup.Mount
	NewThrottle = cgroup.NewThrottle
	Of          = cgroup.Of
)
