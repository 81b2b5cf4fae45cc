package service

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"drover/testenv/built"
	"drover/worker/keeper"
)

var races = flag.Bool("races", false, "run drover with the race detector")

// madeHosts is set once a test has put drover on test hosts.
var madeHosts atomic.Bool

// TestMain lets the test binary be drover on the test hosts: keepers and setup stages execute it again, and tests drive it by
// hand, one process a step, so that every step is also a restart of the worker.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "keeper":
			os.Exit(keeper.Main(os.Args[2:]))
		case "hand":
			os.Exit(byHand(os.Args[2:]))
		case "advised":
			os.Exit(advised())
		}
	}
	code := m.Run()
	if code == 0 && *races && !madeHosts.Load() {
		code = repeatWithDetector()
	}
	os.Exit(code)
}

// droverProgram returns the program that is drover on the test hosts. With -races only that has the detector: this
// binary is also each host's init and enters a host for each command, which the detector would slow down.
func droverProgram(ctx context.Context) (string, error) {
	if *races {
		return built.RaceTests(ctx, "./worker/service")
	}
	return os.Executable()
}

// repeatWithDetector repeats tests that have run drover in this process, and returns their exit code.
func repeatWithDetector() int {
	program, err := droverProgram(context.Background())
	if err == nil {
		cmd := exec.Command(program, "-test.run", flag.Lookup("test.run").Value.String())
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		err = cmd.Run()
	}
	if err != nil {
		fmt.Println("with the race detector:", err)
		return 1
	}
	return 0
}
