// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package plug forwards to worker/internal/network/heldoutput.
//
// Deprecated: drover no longer uses this path.
package plug

import "drover/worker/internal/network/heldoutput"

type (
	Mark = heldoutput.Mark
	Plug = heldoutput.Buffer
)

var (
	Open   = heldoutput.Open
	Probe  = heldoutput.Probe
	Remove = heldoutput.Remove
)
