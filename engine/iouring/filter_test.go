package iouring

import (
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

const asksEnv = "DROVER_TEST_ASKS_FOR_A_RING"

// A test's child ends with the error number of io_uring_setup.
func init() {
	if os.Getenv(asksEnv) != "" {
		_, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, 0, 0)
		os.Exit(int(e))
	}
}

func TestAChildIsToldThatThereIsNoRing(t *testing.T) {
	for _, off := range []bool{false, true} {
		cmd := exec.Command("/proc/self/exe")
		cmd.Env = append(os.Environ(), asksEnv+"=1")
		begun := make(chan error)
		go func() {
			runtime.LockOSThread() // which ends with this goroutine, and the filter with it
			if off {
				if err := SwitchOff(); err != nil {
					begun <- err
					return
				}
			}
			begun <- cmd.Start()
		}()
		if err := <-begun; err != nil {
			t.Fatal(err)
		}
		_ = cmd.Wait()
		if got := unix.Errno(cmd.ProcessState.ExitCode()); (got == unix.ENOSYS) != off {
			t.Errorf("switched off: %v, and the call ends with %v", off, got)
		}
	}
}
