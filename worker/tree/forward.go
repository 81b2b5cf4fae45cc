// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package tree forwards to worker/internal/tree, and to the frozen interfaces in worker/internal/released.
//
// Deprecated: drover no longer uses this path.
package tree

import (
	"drover/worker/internal/files"
	"drover/worker/internal/released"
	"drover/worker/internal/tree"
)

const StillFor = tree.StillFor

type (
	Asker                = released.Asker
	CarriedFile          = files.CarriedFile
	ContainerReservation = released.ContainerReservation
	Copy                 = released.Copy
	Extensible           = released.Extensible
	Filling              = tree.Filling
	Gate                 = released.Gate
	Gated                = released.Gated
	Host                 = released.Host
	Memory               = released.Memory
	Mirrored             = released.Mirrored
	Part                 = tree.Part
	Reservation          = released.Reservation
	SourceContainer      = released.SourceContainer
	SourceTree           = released.SourceTree
	Stillness            = tree.Stillness
	Supplier             = released.Supplier
	Teller               = released.Teller
	Throttle             = released.Throttle
	Wanting              = released.Wanting
)
