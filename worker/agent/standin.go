package agent

import "drover/worker/internal/driver/container/standin"

// StandInName is the name under which a container's runtime starts the worker's program, taking it for CRIU.
const StandInName = standin.Name

// StandIn answers one request of such a runtime. args are those after the program's name. It returns the exit code.
func StandIn(args []string) int { return standin.Main(args) }
