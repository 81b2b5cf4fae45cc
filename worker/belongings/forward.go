// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package belongings forwards to worker/internal/files/discover.
//
// Deprecated: drover no longer uses this path.
package belongings

import "drover/worker/internal/files/discover"

const JavaCounters = discover.JavaCounters

type (
	Dir    = discover.Dir
	Host   = discover.Host
	Result = discover.Result
	Tree   = discover.Tree
)

var (
	Find   = discover.Find
	Paths  = discover.Paths
	Visits = discover.Visits
)
