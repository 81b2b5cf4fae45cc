// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package standin forwards to worker/internal/container/criushim.
//
// Deprecated: drover no longer uses this path.
package standin

import "drover/worker/internal/container/criushim"

const Name = criushim.Name

type (
	Dir     = criushim.Dir
	Request = criushim.Request
	Terms   = criushim.Terms
)

var Main = criushim.Main
