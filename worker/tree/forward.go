// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package tree forwards to worker/internal/tree.
//
// Deprecated: drover no longer uses this path.
package tree

import "drover/worker/internal/tree"

const StillFor = tree.StillFor

type (
	Asker                = tree.Asker
	CarriedFile          = tree.CarriedFile
	ContainerReservation = tree.ContainerReservation
	Copy                 = tree.Copy
	Extensible           = tree.Extensible
	Filling              = tree.Filling
	Gate                 = tree.Gate
	Gated                = tree.Gated
	Host                 = tree.Host
	Memory               = tree.Memory
	Mirrored             = tree.Mirrored
	Part                 = tree.Part
	Reservation          = tree.Reservation
	SourceContainer      = tree.SourceContainer
	SourceTree           = tree.SourceTree
	Stillness            = tree.Stillness
	Supplier             = tree.Supplier
	Teller               = tree.Teller
	Throttle             = tree.Throttle
	Wanting              = tree.Wanting
)
