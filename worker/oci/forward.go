// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package oci forwards to worker/internal/container/oci.
//
// Deprecated: drover no longer uses this path.
package oci

import "drover/worker/internal/container/oci"

type (
	Limits = oci.Limits
	Source = oci.Source
)

var (
	Complete = oci.Complete
	Find     = oci.Find
	Unpack   = oci.Unpack
)
