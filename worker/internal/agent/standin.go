package agent

import (
	"drover/worker/internal/container/criushim"
	"drover/worker/internal/container/placeholder"
)

// StandInName is the name under which a container's runtime starts the worker's program, taking it for CRIU.
const StandInName = criushim.Name

// StandIn answers one request of such a runtime. args are those after the program's name. It returns the exit code.
func StandIn(args []string) int { return criushim.Main(args) }

// SeatName is the name under which containerd's shim starts the worker's program, taking it for runc.
const SeatName = placeholder.Name

// Seat answers one call of such a shim, like StandIn.
func Seat(args []string) int { return placeholder.Main(args) }
