package client

import (
	"context"

	"drover/coordinator/api"
	"drover/internal/execwire"
	workerapi "drover/worker/api"
)

// Streams are what Exec connects a command to.
type Streams = execwire.Streams

// TerminalSize is the new size of a command's terminal.
type TerminalSize = execwire.Size

// Exec runs a command in a workload, and returns its exit code: 128 plus the number of the signal if one has ended it.
// With an error the code is 0, or 126 or 127 if the program could not be executed or found. The end of ctx ends the
// command. Exec may leave a call of s.In.Read under way.
func Exec(ctx context.Context, c api.Calls, workload string, req workerapi.ExecRequest, s Streams) (code int, err error) {
	conn, err := c.Exec(ctx, workload, req)
	if err != nil {
		return 0, err
	}
	return execwire.Attach(ctx, conn, s)
}
