//go:build amd64 || arm64

package pid1

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/testenv/host/hosttest"
)

// programEnv makes this binary start its arguments as a command, and execute the program that it names in its own place.
const programEnv = "PID1_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if program := os.Getenv(programEnv); program != "" {
		fmt.Fprintln(os.Stderr, becomeInit(program, os.Args[1:]))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// becomeInit makes this process a subreaper, to which orphans come as to process 1 of a pid namespace.
func becomeInit(program string, command []string) error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return err
	}
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP) // under nohup the command would inherit that it is ignored
	pid, err := syscall.ForkExec(command[0], command, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}})
	if err != nil {
		return err
	}
	mask := Mask()
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &mask, nil); err != nil {
		return err
	}
	return syscall.Exec(program, []string{"init", strconv.Itoa(pid)}, nil)
}

// under starts a shell script under the program.
func under(t *testing.T, script string) (init *exec.Cmd, out *bytes.Buffer) {
	t.Helper()
	program := filepath.Join(t.TempDir(), "init")
	if err := os.WriteFile(program, Program(), 0o755); err != nil {
		t.Fatal(err)
	}
	out = &bytes.Buffer{}
	init = exec.Command("/proc/self/exe", "/bin/sh", "-c", script)
	init.Env = append(os.Environ(), programEnv+"="+program)
	init.Stdout, init.Stderr = out, os.Stderr
	if err := init.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = init.Process.Kill() })
	return init, out
}

// isCalled says whether /proc/PID/comm of a process is name.
func isCalled(pid int, name string) bool {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
	return err == nil && strings.TrimSpace(string(b)) == name
}

func TestItEndsAsItsCommandDoes(t *testing.T) {
	for script, want := range map[string]int{"exit 0": 0, "exit 7": 7, "exit 255": 255, "kill -TERM $$": 128 + 15, "kill -KILL $$": 128 + 9} {
		init, _ := under(t, script)
		if strings.HasPrefix(script, "kill") {
			hosttest.Eventually(t, "it says that the command was killed", func() bool { return isCalled(init.Process.Pid, Killed) })
		}
		_ = init.Wait()
		if got := init.ProcessState.ExitCode(); got != want {
			t.Errorf("%s: it ended with %d, want %d", script, got, want)
		}
	}
}

func TestItPassesSignalsOn(t *testing.T) {
	for _, sig := range []unix.Signal{unix.SIGHUP, unix.SIGTERM, unix.SIGUSR2, unix.SIGWINCH} {
		name := strings.TrimPrefix(unix.SignalName(sig), "SIG")
		init, out := under(t, `trap 'echo got; exit 3' `+name+`; touch "$PID1_TEST_PROGRAM.ready"; while :; do sleep 0.01; done`)
		ready := strings.TrimPrefix(init.Env[len(init.Env)-1], programEnv+"=") + ".ready"
		hosttest.Eventually(t, "both are ready", func() bool {
			_, err := os.Stat(ready)
			return err == nil && isCalled(init.Process.Pid, "init")
		})
		if err := init.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		_ = init.Wait()
		if init.ProcessState.ExitCode() != 3 || out.String() != "got\n" {
			t.Errorf("%s: the command said %q and ended with %d", name, out, init.ProcessState.ExitCode())
		}
	}
}

func TestItReapsOrphans(t *testing.T) {
	// The command waits until the last of its hundred grandchildren is gone, zombies included.
	init, out := under(t, `for i in $(seq 100); do (sleep 0.01 & echo $!); done >"$PID1_TEST_PROGRAM.pids"
		for p in $(cat "$PID1_TEST_PROGRAM.pids"); do while [ -e /proc/$p ]; do sleep 0.01; done; done; echo none left`)
	_ = init.Wait()
	if out.String() != "none left\n" {
		t.Errorf("the command said %q", out)
	}
}
