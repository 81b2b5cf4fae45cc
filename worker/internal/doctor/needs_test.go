package doctor

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
)

func TestAShadowStackIsReadFromAThreadsStatus(t *testing.T) {
	for status, want := range map[string]bool{
		"Threads:\t1\nx86_Thread_features:\tshstk wrss \nx86_Thread_features_locked:\tshstk wrss \n": true,
		"Threads:\t1\nx86_Thread_features:\t\nx86_Thread_features_locked:\tshstk \n":                 false,
		"Threads:\t1\n": false,
	} {
		if got := hasShadowStack(proc.Fields(status)); got != want {
			t.Errorf("%v of %q", got, status)
		}
	}
}

func TestATreeWithShadowStacksIsGo(t *testing.T) {
	o, all := judgeSource(tree(), seen{shadowStacks: []owner{{7, "sh", ""}}, caps: setOf(neededNames()...)})
	if f, ok := find(all, "memory", workerapi.Go); !ok || !o.ShadowStack || !strings.Contains(f.Detail, "process 7 (sh)") {
		t.Errorf("options %+v, %+v", o, all)
	}
}

func TestSharedCodeThatCannotBeHelpedIsNoGo(t *testing.T) {
	_, all := judgeSource(tree(), seen{sharedCode: []owner{{7, "php", ""}}, caps: setOf(neededNames()...)})
	if f, no := find(all, "processes", workerapi.NoGo); !no || !strings.Contains(f.Detail, "process 7 (php)") || !strings.Contains(f.Mend, "opcache.jit_buffer_size=0") {
		t.Errorf("%+v", all)
	}
}

// beforeItsFirstInstruction returns a process that has only what the kernel has mapped for it.
func beforeItsFirstInstruction(t *testing.T) (pid int) {
	t.Helper()
	runtime.LockOSThread() // its tracer is this thread, which ends with the test
	cmd := exec.Command("true")
	cmd.SysProcAttr = &unix.SysProcAttr{Ptrace: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	if _, err := unix.Wait4(cmd.Process.Pid, nil, 0, nil); err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid
}

func TestATreeSaysWhatMemoryOlderKernelsLack(t *testing.T) {
	release := kernelOf(t)
	for kind, flag := range map[string]uintptr{workerapi.Droppable: unix.MAP_DROPPABLE, "": unix.MAP_PRIVATE} {
		at, _, e := unix.Syscall6(unix.SYS_MMAP, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|flag, ^uintptr(0), 0)
		if older(release, "6.11") && kind != "" {
			if e == 0 {
				t.Errorf("Linux %s has droppable memory", release)
			}
			continue
		}
		if e != 0 {
			t.Fatal(e)
		}
		l := &inspection{procs: []process{{pid: os.Getpid(), rss: 1 << 20}}}
		if kind == "" { // Go maps such memory for its first random number
			l.procs[0].pid = beforeItsFirstInstruction(t)
		}
		l.inv.Engine.Kernel = release
		if err := l.needs(t.Context()); err != nil || slices.Contains(l.inv.Needs, workerapi.Droppable) != (kind != "") {
			t.Errorf("with %q: %v, %v", kind, l.inv.Needs, err)
		}
		if _, _, e := unix.Syscall(unix.SYS_MUNMAP, at, 4096, 0); e != 0 {
			t.Fatal(e)
		}
	}
	l := &inspection{procs: []process{{pid: os.Getpid(), rss: mostWalked + 1}}}
	l.inv.Engine.Kernel = "6.18"
	if err := l.needs(t.Context()); err != nil || len(l.inv.Needs) != 2 {
		t.Errorf("a tree that is too large to be looked through needs %v, %v", l.inv.Needs, err)
	}
}

func kernelOf(t *testing.T) string {
	t.Helper()
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		t.Fatal(err)
	}
	return unix.ByteSliceToString(name.Release[:])
}

func TestOnlyATracerThatStaysIsAHindrance(t *testing.T) {
	for _, stays := range []bool{false, true} {
		p := process{pid: beforeItsFirstInstruction(t), tracer: unix.Gettid()}
		l := &inspection{suspected: map[*hindrance]int{}}
		l.suspectProcess(&p)
		if !stays {
			if err := unix.PtraceDetach(p.pid); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.lasting(t.Context()); err != nil || (len(l.inv.Findings) > 0) != stays {
			t.Errorf("the tracer stays: %t; the findings are %+v: %v", stays, l.inv.Findings, err)
		}
	}
}
