package criu

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"drover/engine"
)

// startRich starts a program with 32 MiB of memory and a mount namespace of its own.
func startRich(t *testing.T, flags uintptr) int {
	t.Helper()
	cmd := exec.Command("python3", "-c", "import time; memory = b'1' * (32 << 20); print('ready', flush=True); time.sleep(1000)")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: flags}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	if _, err := fmt.Fscanln(out, new(string)); err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid
}

func TestCRIUGetsTheAccountOfMappingsWithoutThatOfPages(t *testing.T) {
	pid := startRich(t, syscall.CLONE_NEWNS)
	a := newAccounts(engine.Tree{Pid: pid})
	if a == nil {
		t.Fatal("CRIU would read the kernel's")
	}
	defer a.Close()
	reader, err := flags()
	if err != nil {
		t.Fatal(err)
	}
	var given []byte
	smaps := fmt.Sprintf("/proc/%d/smaps", pid)
	if err := onDoomedThread([]func() error{a.prepare, func() error { return a.write(nil) }, func() (err error) {
		given, err = os.ReadFile(smaps)
		return err
	}}); err != nil {
		t.Fatal(err)
	}
	if want, err := reader.Account(pid); err != nil || !bytes.Equal(given, want) {
		t.Errorf("CRIU would read\n%s\nnot (%v)\n%s", given, err, want)
	}
	if kernels, err := os.ReadFile(smaps); err != nil || !bytes.Contains(kernels, []byte("Rss:")) {
		t.Errorf("others read %d bytes, %v", len(kernels), err)
	}
}

func TestATreeInTheHostsMountNamespaceIsDumpedFromThere(t *testing.T) {
	if newAccounts(engine.Tree{Pid: startRich(t, 0)}) != nil {
		t.Error("CRIU would stand in another one, and describe the host's mounts")
	}
}
