// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package digest forwards to worker/internal/doctor/digest.
//
// Deprecated: drover no longer uses this path.
package digest

import "drover/worker/internal/doctor/digest"

type (
	Cache = digest.Cache
	File  = digest.File
	Sum   = digest.Sum
)

var (
	New = digest.New
)
