// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package programs forwards to worker/internal/files/programs.
//
// Deprecated: drover no longer uses this path.
package programs

import "drover/worker/internal/files/programs"

const (
	Detached  = programs.Detached
	Dir       = programs.Dir
	Inside    = programs.Inside
	MostBytes = programs.MostBytes
)

type (
	Cover    = programs.Cover
	Nameless = programs.Nameless
	Plan     = programs.Plan
	Prepared = programs.Prepared
	Tree     = programs.Tree
	Use      = programs.Use
)

var (
	Bound          = programs.Bound
	HasStore       = programs.HasStore
	Is             = programs.Is
	MakeMountPoint = programs.MakeMountPoint
	Missing        = programs.Missing
	Mounts         = programs.Mounts
	Prepare        = programs.Prepare
	ReadPlan       = programs.ReadPlan
	Refresh        = programs.Refresh
	RemoveStub     = programs.RemoveStub
)
