package criu

import (
	"errors"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"drover/engine"
)

func TestSystemVIPCThatIsMadeAfterTheLookEndsTheDump(t *testing.T) {
	tree := exec.Command("sleep", "1000")
	tree.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC}
	if err := tree.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tree.Process.Kill(); _ = tree.Wait() }()
	n := joinable(engine.Tree{Pid: tree.Process.Pid})
	if n == nil {
		t.Fatal("CRIU may not be started in its namespaces")
	}
	defer n.Close()
	if out, err := exec.Command("nsenter", "--ipc", "--target", strconv.Itoa(tree.Process.Pid), "ipcmk", "--queue").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	n.inspectFrozen()
	if err := n.describe(t.TempDir()); !errors.Is(err, engine.ErrMoment) {
		t.Errorf("the dump ends with %v", err)
	}
	if joinable(engine.Tree{Pid: tree.Process.Pid}) != nil {
		t.Error("the next dump would have CRIU not describe the message queue either")
	}
}
