package vm_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/engine"
	"drover/engine/criu"
)

// within bounds every wait; a machine under emulation is slow.
const within = time.Minute

// victim is a tree in a cgroup of its own that says how it goes into a file.
type victim struct {
	tree engine.Tree
	says string
}

func start(t *testing.T, argv ...string) *victim {
	t.Helper()
	v := &victim{tree: engine.Tree{Cgroup: "/sys/fs/cgroup/victim"}, says: "/var/log/victim"}
	if err := os.Mkdir(v.tree.Cgroup, 0o755); err != nil {
		t.Fatal(err)
	}
	cgroup, err := os.Open(v.tree.Cgroup)
	if err != nil {
		t.Fatal(err)
	}
	defer cgroup.Close()
	says, err := os.Create(v.says)
	if err != nil {
		t.Fatal(err)
	}
	defer says.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = says, says
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(cgroup.Fd())}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go cmd.Wait() // its reports say how it ended
	v.tree.Pid = cmd.Process.Pid
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), within)
		defer cancel()
		if err := errors.Join(criu.New(criu.Config{}).Kill(ctx, v.tree), os.Remove(v.tree.Cgroup)); err != nil {
			t.Error(err)
		}
	})
	return v
}

func (v *victim) said(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(v.says)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}
