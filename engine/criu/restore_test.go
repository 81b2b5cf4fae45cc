package criu

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/testenv/testwait"
)

// The tracer stands for a CRIU that is releasing the tree, and waits for another task than the one that has died.
func TestATreeIsKilledWhileCRIUTracesIt(t *testing.T) {
	group, err := os.MkdirTemp(cgroupMount(t), "drover-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		testwait.Until(t, "the cgroup is removed", func() bool { return os.Remove(group) == nil })
	})
	dir, err := os.Open(group)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	start := func(cmd *exec.Cmd) {
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	}

	first := exec.Command("sh", "-c", "sleep 1000 & wait")
	first.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, UseCgroupFD: true, CgroupFD: int(dir.Fd())}
	start(first)
	var child string
	testwait.Until(t, "the tree has a second process", func() bool {
		pids, _ := os.ReadFile(filepath.Join(group, "cgroup.procs"))
		for pid := range strings.FieldsSeq(string(pids)) {
			if pid != strconv.Itoa(first.Process.Pid) {
				child = pid
			}
		}
		return child != ""
	})
	tracer := exec.Command("perl", "-e", fmt.Sprintf("syscall(%d, %d, %s, 0, 0) == 0 or die; sleep", unix.SYS_PTRACE, unix.PTRACE_SEIZE, child))
	start(tracer)
	testwait.Until(t, "the second process is traced", func() bool {
		status, _ := os.ReadFile("/proc/" + child + "/status")
		return strings.Contains(string(status), fmt.Sprintf("TracerPid:\t%d\n", tracer.Process.Pid))
	})

	killed := make(chan error, 1)
	go func() { killed <- (&restore{cgroup: group, s: &swrk{cmd: tracer}}).killTree() }()
	testwait.Until(t, "the tree is killed", func() bool { return len(killed) > 0 })
	if err := <-killed; err != nil {
		t.Error(err)
	}
}

// cgroupMount returns where the cgroup v2 hierarchy is mounted.
func cgroupMount(t *testing.T) string {
	t.Helper()
	for _, dir := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		var fs unix.Statfs_t
		if unix.Statfs(dir, &fs) == nil && fs.Type == unix.CGROUP2_SUPER_MAGIC {
			return dir
		}
	}
	t.Fatal("no cgroup v2 hierarchy is mounted")
	return ""
}
