// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package standin forwards to worker/internal/container/standin.
//
// Deprecated: drover no longer uses this path.
package standin

import "drover/worker/internal/container/standin"

const Name = standin.Name

type (
	Dir     = standin.Dir
	Request = standin.Request
	Terms   = standin.Terms
)

var Main = standin.Main
