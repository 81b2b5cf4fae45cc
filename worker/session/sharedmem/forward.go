// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package sharedmem forwards to worker/internal/session/sharedmem.
//
// Deprecated: drover no longer uses this path.
package sharedmem

import "drover/worker/internal/session/sharedmem"

const (
	MaxPieces = sharedmem.MaxPieces
)

type (
	Memory = sharedmem.Memory
	Piece  = sharedmem.Piece
)

var (
	New = sharedmem.New
)
