package criu

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"drover/internal/linux/proc"
)

// stranger has mappings with flags of every kind, says so and waits.
const stranger = `
import mmap, sys
all = []
for advice in range(0, 22):
    for size in (4096, 1 << 20):
        m = mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
        try:
            if advice not in (4, 8, 9): m.madvise(advice)
        except OSError: pass
        all.append(m)
        all.append(mmap.mmap(-1, 4096, mmap.MAP_SHARED | mmap.MAP_ANONYMOUS))
print("ready", flush=True)
sys.stdin.read()
`

func TestAccountsAreTheKernels(t *testing.T) {
	cmd := exec.Command("python3", "-c", stranger)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { in.Close(); _ = cmd.Wait() }()
	if _, err := fmt.Fscanln(out, new(string)); err != nil {
		t.Fatal(err)
	}
	r, err := newVMFlagsReader()
	if err != nil {
		t.Fatal(err)
	}
	defer r.prog.Close()
	got, err := r.Account(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	smaps, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	var want bytes.Buffer
	vsyscall := false
	for line := range strings.Lines(string(smaps)) {
		_, _, begins := proc.ParseSpan(line)
		if begins {
			vsyscall = strings.HasSuffix(line, " [vsyscall]\n")
		}
		if begins || strings.HasPrefix(line, "VmFlags:") && !vsyscall {
			want.WriteString(line)
		}
	}
	if string(got) != want.String() {
		t.Errorf("the account is\n%s\nby the kernel\n%s", got, want.String())
	}
	for _, flag := range []string{" dc ", " wf ", " sr ", " rr ", " dd ", " hg ", " nh ", " sh ", " io ", " pf "} {
		if !strings.Contains(want.String(), flag) {
			t.Errorf("no mapping has the flag %s", flag)
		}
	}
}

func BenchmarkNew(b *testing.B) {
	for b.Loop() {
		r, err := newVMFlagsReader()
		if err != nil {
			b.Fatal(err)
		}
		r.prog.Close()
	}
}

func BenchmarkAccount(b *testing.B) {
	r, err := newVMFlagsReader()
	if err != nil {
		b.Fatal(err)
	}
	defer r.prog.Close()
	for b.Loop() {
		if _, err := r.Account(os.Getppid()); err != nil {
			b.Fatal(err)
		}
	}
}
