package cluster

import (
	"context"

	"drover/testenv/built"
)

// Build builds drover from the source tree that contains the working directory, and returns the program's path. The
// program stays in the test bed's folder for the next caller, so cleanup does nothing.
func Build(ctx context.Context) (program string, cleanup func(), err error) {
	program, err = built.Program(ctx, built.Drover)
	return program, func() {}, err
}
