package doctor

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func TestATreeWithShadowStacksIsGo(t *testing.T) {
	in := newInspection(adopted())
	in.tree.Inv, in.processes.ShadowStacks = tree(), []check.Owner{{Pid: 7, Comm: "sh", What: ""}}
	o, all := in.checkDump(capabilitySet(neededCapabilities()...))
	if f, ok := find(all, "memory", workerapi.Go); !ok || !o.ShadowStack || !strings.Contains(f.Detail, "process 7 (sh)") {
		t.Errorf("options %+v, %+v", o, all)
	}
}

func TestSharedCodeThatCannotBeHelpedIsNoGo(t *testing.T) {
	in := newInspection(adopted())
	in.tree.Inv, in.processes.SharedCode = tree(), []check.Owner{{Pid: 7, Comm: "php", What: ""}}
	_, all := in.checkDump(capabilitySet(neededCapabilities()...))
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
		if check.OlderKernel(release, "6.11") && kind != "" {
			if e == 0 {
				t.Errorf("Linux %s has droppable memory", release)
			}
			continue
		}
		if e != 0 {
			t.Fatal(e)
		}
		in := newInspection(adopted())
		in.tree.Procs = []check.Process{{Pid: os.Getpid(), RSS: 1 << 20}}
		if kind == "" { // Go maps such memory for its first random number
			in.tree.Procs[0].Pid = beforeItsFirstInstruction(t)
		}
		in.tree.Inv.Engine.Kernel = release
		if err := findKernelFeatures(t.Context(), in.tree); err != nil || slices.Contains(in.tree.Inv.Needs, workerapi.Droppable) != (kind != "") {
			t.Errorf("with %q: %v, %v", kind, in.tree.Inv.Needs, err)
		}
		if _, _, e := unix.Syscall(unix.SYS_MUNMAP, at, 4096, 0); e != 0 {
			t.Fatal(e)
		}
	}
	in := newInspection(adopted())
	in.tree.Procs = []check.Process{{Pid: os.Getpid(), RSS: maxWalked + 1}}
	in.tree.Inv.Engine.Kernel = "6.18"
	if err := findKernelFeatures(t.Context(), in.tree); err != nil || len(in.tree.Inv.Needs) != 2 {
		t.Errorf("a tree that is too large to be looked through needs %v, %v", in.tree.Inv.Needs, err)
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
		p := check.Process{Pid: beforeItsFirstInstruction(t), Tracer: unix.Gettid()}
		in := newInspection(adopted())
		suspectProcess(in.tree, &p)
		if !stays {
			if err := unix.PtraceDetach(p.Pid); err != nil {
				t.Fatal(err)
			}
		}
		if err := in.confirmBlockers(t.Context()); err != nil || (len(in.tree.Findings.List) > 0) != stays {
			t.Errorf("the tracer stays: %t; the findings are %+v: %v", stays, in.tree.Findings.List, err)
		}
	}
}
