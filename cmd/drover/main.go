// Command drover moves running Linux process trees between hosts, live.
//
// One binary contains the daemons (`drover coordinator`, `drover worker`), the keeper that a worker starts for each
// tree, and the operator's commands, which call a coordinator over SSH. Commands make no decisions about a migration;
// the coordinators do.
//
// Each command has a file cmd_*.go. app.go holds the shared state, and help.go generates `drover help` and docs/reference.md.
// The package client reaches the cluster, and cmd/drover/internal/render formats the output.
package main

import (
	"context"
	"os"

	"drover/worker"
)

//go:generate go test -run TestDocuments . -update

func main() { os.Exit(Main()) }

// Main runs the program and returns its exit code. Tests run it as a subprocess.
func Main() int {
	// A keeper process may become a workload's first process, so skip all other setup.
	if code, ran := worker.Helper(os.Args); ran {
		return code
	}
	a := newApp(os.Stdin, os.Stdout, os.Stderr)
	return a.run(context.Background(), os.Args[1:])
}
