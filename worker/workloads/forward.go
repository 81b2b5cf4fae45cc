// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package workloads forwards to worker/internal/workloads.
//
// Deprecated: drover no longer uses this path.
package workloads

import "drover/worker/internal/workloads"

type (
	Config   = workloads.Config
	Host     = workloads.Host
	Tracking = workloads.Tracking
)

var (
	Open = workloads.Open
)
