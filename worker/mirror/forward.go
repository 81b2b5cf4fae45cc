// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package mirror forwards to worker/internal/files/mirror.
//
// Deprecated: drover no longer uses this path.
package mirror

import "drover/worker/internal/files/mirror"

const (
	Again      = mirror.Again
	All        = mirror.All
	Layer      = mirror.Layer
	MostData   = mirror.MostData
	MostMemory = mirror.MostMemory
	Names      = mirror.Names
	Root       = mirror.Root
	Running    = mirror.Running
	Still      = mirror.Still
)

type (
	Attributes = mirror.Attributes
	Copy       = mirror.Copy
	Depth      = mirror.Depth
	File       = mirror.File
	Found      = mirror.Found
	Look       = mirror.PassOptions
	Source     = mirror.Source
	Steps      = mirror.Steps
	Volume     = mirror.Volume
	Watch      = mirror.Watch
	When       = mirror.When
	Writers    = mirror.Writers
)

var (
	Apply       = mirror.Apply
	FindWriters = mirror.FindWriters
	Fingerprint = mirror.Fingerprint
	NewSource   = mirror.NewSource
	NewSteps    = mirror.NewSteps
	NewWatch    = mirror.NewWatch
	Size        = mirror.Size
	Tell        = mirror.Tell
)
