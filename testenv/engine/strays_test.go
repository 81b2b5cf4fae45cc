package engine_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"drover/engine"
	"drover/engine/criu"
	"drover/engine/inject"
	"drover/internal/linux/proc"
	"drover/testenv/testseed"
)

// startCommand starts a command as a tree.
func startCommand(t *testing.T, cmd *exec.Cmd) engine.Tree {
	t.Helper()
	tree := engine.Tree{Cgroup: filepath.Join(cgroups, "command")}
	must(t, os.Mkdir(tree.Cgroup, 0o755))
	dir, err := os.Open(tree.Cgroup)
	must(t, err)
	defer dir.Close()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(dir.Fd())}
	must(t, cmd.Start())
	go cmd.Wait()
	tree.Pid = cmd.Process.Pid
	t.Cleanup(func() {
		must(t, criu.New(criu.Config{}).Kill(context.Background(), tree))
		must(t, os.Remove(tree.Cgroup))
	})
	return tree
}

// userfaultfdsOf lists those that a tree's processes have.
func userfaultfdsOf(tree engine.Tree) (paths []string) {
	for d := range proc.Descriptors(proc.InCgroup(tree.Cgroup)...) {
		if d.Target() == inject.UserfaultfdLink {
			paths = append(paths, d.Path())
		}
	}
	return paths
}

func TestNoChildKeepsAUserfaultfdWhenWhoAsksIsKilled(t *testing.T) {
	onHost(t, func() {
		kills, err := strconv.Atoi(os.Getenv(injectionKillsEnv))
		must(t, err)
		cmd := exec.Command("sleep", "1000")
		cmd.Env = []string{"LD_PRELOAD=/usr/local/lib/forks.so"}
		tree := startCommand(t, cmd)
		eventually(t, "it forks", func() bool { return len(proc.InCgroup(tree.Cgroup)) > 2 })
		draws := testseed.Rand(t)
		for n := range kills {
			a := startAsker(t, []int{tree.Pid})
			time.Sleep(upTo(draws, 10*time.Millisecond)) // any instant will do
			a.killed(t, "who asks", draws)
			if left := userfaultfdsOf(tree); len(left) > 0 {
				t.Fatalf("kill %d has left %v", n+1, left)
			}
		}
		if harm := harmOf([]int{tree.Pid}); harm != "" {
			t.Error(harm)
		}
	}, "testdata/forks.c")
}
