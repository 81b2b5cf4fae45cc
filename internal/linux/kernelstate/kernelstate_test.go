package kernelstate

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

const denyEnv = "DROVER_TEST_DENY_WRITE_EXEC"

func TestMain(m *testing.M) {
	if os.Getenv(denyEnv) != "" {
		fmt.Println(unix.Prctl(unix.PR_SET_MDWE, unix.PR_MDWE_REFUSE_EXEC_GAIN, 0, 0, 0) == nil)
		_, _ = io.Copy(io.Discard, os.Stdin)
		return
	}
	m.Run()
}

// child starts a process with these files, and returns its pid and whether its kernel has given it PR_SET_MDWE.
func child(t *testing.T, files ...*os.File) (pid int, denies bool) {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.ExtraFiles = []string{denyEnv + "=1"}, files
	in, _ := cmd.StdinPipe() // Start fails if these have
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = in.Close(), cmd.Wait() })
	said, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid, said == "true\n"
}

func TestASemaphoreIsKnownAlsoWhereProcDoesNotShowIt(t *testing.T) {
	all := []int{0, unix.EFD_SEMAPHORE, unix.EFD_NONBLOCK, unix.EFD_SEMAPHORE | unix.EFD_NONBLOCK}
	var files []*os.File
	for _, flags := range all {
		fd, err := unix.Eventfd(3, flags|unix.EFD_CLOEXEC)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, os.NewFile(uintptr(fd), "eventfd"))
	}
	pid, _ := child(t, files...)
	for _, f := range files {
		f.Close()
	}
	was := listsSemaphores
	defer func() { listsSemaphores = was }()
	for _, lists := range []bool{was(), false} {
		listsSemaphores = func() bool { return lists }
		for i, flags := range all {
			info := proc.FDInfo(pid, 3+i)
			if is, err := IsSemaphore(pid, 3+i, info); err != nil || is != (flags&unix.EFD_SEMAPHORE != 0) || info.Int("eventfd-count") != 3 {
				t.Errorf("with the flags %#x, by fdinfo %t: %t, %v; %s", flags, lists, is, err, info)
			}
		}
	}
}

func TestAProcessThatDeniesWriteExecIsKnown(t *testing.T) {
	pid, denies := child(t)
	for pid, want := range map[int]bool{pid: denies, os.Getpid(): false} {
		if got, err := DeniesWriteExec(pid); got != want || err != nil {
			t.Errorf("pid %d: %t, %v", pid, got, err)
		}
	}
}
