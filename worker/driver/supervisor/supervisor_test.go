package supervisor

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
)

func TestAServiceIsStartedAgainAsItsManagerWould(t *testing.T) {
	exit := func(code int) Exit { return Exit{Known: true, Code: code} }
	signal := func(s unix.Signal) Exit { return Exit{Known: true, Signal: int(s)} }
	for _, c := range []struct {
		restart string
		starts  []Exit
		stays   []Exit
	}{
		{"no", nil, []Exit{exit(0), exit(1), signal(unix.SIGKILL), {}}},
		{"always", []Exit{exit(0), exit(1), signal(unix.SIGKILL), {}}, []Exit{signal(unix.SIGTERM)}},
		{"on-success", []Exit{exit(0), signal(unix.SIGHUP)}, []Exit{exit(1), signal(unix.SIGTERM), signal(unix.SIGSEGV), {}}},
		{"on-failure", []Exit{exit(1), signal(unix.SIGSEGV), {}}, []Exit{exit(0), signal(unix.SIGTERM)}},
		{"on-abnormal", []Exit{signal(unix.SIGSEGV)}, []Exit{exit(0), exit(1), signal(unix.SIGTERM)}},
		{"on-abort", []Exit{signal(unix.SIGABRT)}, []Exit{exit(0), exit(1), signal(unix.SIGINT)}},
		{"on-watchdog", nil, []Exit{exit(1), signal(unix.SIGABRT)}},
	} {
		s := State{Restart: c.restart}
		for _, e := range c.starts {
			if !s.Restarts(e) {
				t.Errorf("Restart=%s: after %+v it is not started", c.restart, e)
			}
		}
		for _, e := range c.stays {
			if s.Restarts(e) {
				t.Errorf("Restart=%s: after %+v it is started", c.restart, e)
			}
		}
	}
}

// child starts a program of that name, which has a child, and returns the child's pid.
func child(t *testing.T, name string) int {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte("#!/bin/sh\nsleep 1000 & echo $!\nwait\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path)
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL)
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

func TestATreeOfAManagerThatCannotBeAskedIsRefused(t *testing.T) {
	for _, o := range others {
		_, err := Of(t.Context(), child(t, o.process))
		if errs.KindOf(err) != errs.Refused || !strings.Contains(err.Error(), o.manager) || !strings.Contains(errs.NextOf(err), o.stop) {
			t.Errorf("below %s: %v", o.process, err)
		}
	}
}

func TestAParentThatLivesIsNamedUnlessItIsAShell(t *testing.T) {
	pid := child(t, "keep-it-up")
	if w, err := Of(t.Context(), pid); err != nil || w.Parent != "keep-it-up" || w.ParentPid == 0 {
		t.Errorf("below a program of its own: %+v, %v", w, err)
	}
	if w, err := Of(t.Context(), child(t, "bash")); err != nil || w.Parent != "" || w.Service.Name != "" {
		t.Errorf("below a shell: %+v, %v", w, err)
	}
}

func TestALongCommandLineIsNotReadWhole(t *testing.T) {
	args := slices.Repeat([]string{strings.Repeat("x", 100<<10)}, 10)
	child := exec.Command("/bin/sh", append([]string{"-c", "echo runs; read end"}, args...)...)
	end, err := child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := child.StdoutPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { end.Close(); _ = child.Wait() }()
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil { // before that its arguments may not be there yet
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := names(proc.Process{Pid: child.Process.Pid, Comm: "sh"})
	runtime.ReadMemStats(&after)
	if want := []string{"sh", "sh", "-c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if took := after.TotalAlloc - before.TotalAlloc; took > 256<<10 {
		t.Errorf("it took %d KiB", took>>10)
	}
}

func TestASlicesNameIsItsPath(t *testing.T) {
	for slice, want := range map[string]string{
		"system.slice": "/system.slice", "-.slice": "/", "system-postgresql.slice": "/system.slice/system-postgresql.slice", "a-b-c.slice": "/a.slice/a-b.slice/a-b-c.slice",
	} {
		if got := slicePath(slice); got != want {
			t.Errorf("%s: %s, want %s", slice, got, want)
		}
	}
}

func TestTheSettingsAreNamedThatGiveAServiceAFileSystemOfItsOwn(t *testing.T) {
	got := sandboxOf(map[string]any{
		"PrivateTmp": true, "PrivateDevices": false, "ProtectSystem": "strict", "ProtectHome": "no", "ProtectProc": "default", "NoExecPaths": []string{"/"}, "ExecPaths": []string{},
	})
	if want := []string{"PrivateTmp=no", "ProtectSystem=no", "NoExecPaths="}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
