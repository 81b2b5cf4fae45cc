// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package names forwards to worker/internal/network/names.
//
// Deprecated: drover no longer uses this path.
package names

import "drover/worker/internal/network/names"

type Forwarder = names.Forwarder

var Forward = names.Forward
