// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package cachewatch forwards to worker/internal/files/mirror/cachewatch.
//
// Deprecated: drover no longer uses this path.
package cachewatch

import "drover/worker/internal/files/mirror/cachewatch"

const Block = cachewatch.Block

type (
	File   = cachewatch.File
	Range  = cachewatch.Range
	Stamps = cachewatch.Stamps
	Volume = cachewatch.Volume
)

var (
	Open       = cachewatch.Open
	OpenStamps = cachewatch.OpenStamps
)
