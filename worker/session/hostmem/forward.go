// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package hostmem forwards to worker/internal/session/hostmem.
//
// Deprecated: drover no longer uses this path.
package hostmem

import "drover/worker/internal/session/hostmem"

type (
	Account = hostmem.Account
	Config  = hostmem.Config
	Entry   = hostmem.Entry
	Stores  = hostmem.Stores
)

var (
	New = hostmem.New
)
