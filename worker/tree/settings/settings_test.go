package settings

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/worker/tree/cgroup"
)

// groupOf returns a directory that looks like a cgroup with these files.
func groupOf(t *testing.T, files map[string]string) cgroup.Group {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cgroup.Group(dir)
}

func TestOnlyLimitsThatWereSetAreRead(t *testing.T) {
	got, err := Read(groupOf(t, map[string]string{
		"memory.high": "4096", "memory.max": "max", "memory.current": "5", "cpu.idle": "1", "cpu.weight": "0",
		"hugetlb.1GB.max": "9223372036854771712", "hugetlb.2MB.max": "0", "io.weight": "default 50\n8:0 200",
		"io.max": "8:0 rbps=max wbps=9", "rdma.max": "mlx4_0 hca_handle=max hca_object=max", "misc.max": "sev max",
	}))
	want := &Settings{
		Limits:  Limits{"memory.high": "4096", "cpu.idle": "1", "hugetlb.2MB.max": "0", "io.weight": "default 50"},
		Threads: map[int]Thread{}, Left: []string{"io.max=8:0 rbps=max wbps=9", "io.weight=8:0 200"},
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Error(diff, err)
	}
}

func TestWhatAHostCannotGiveIsNamedAndTheRestIsSet(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "999")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = child.Wait() })
	pid := child.Process.Pid
	g := groupOf(t, map[string]string{
		"cgroup.procs": strconv.Itoa(pid), "cgroup.controllers": "memory", "memory.max": "", "cgroup.freeze": "0",
	})
	thread := Thread{Processors: "0,8000", IO: 3 << ioClassShift, OOM: 1000, Schedule: Schedule{Nice: 19}}
	s := Settings{
		Limits: Limits{"memory.max": "100", "pids.max": "9", "cgroup.freeze": "1"}, Outgrows: 50,
		Threads: map[int]Thread{pid: thread},
	}
	missed, err := s.Apply(g, pid)
	for _, words := range []string{"no pids controller", "cgroup.freeze=1 cannot", "raised to 150", "processors 0,8000"} {
		if !strings.Contains(strings.Join(missed, "\n"), words) || err != nil {
			t.Errorf("it does not say %q: %q, %v", words, missed, err)
		}
	}
	got, err := Read(g)
	if err != nil {
		t.Fatal(err)
	}
	thread.Processors = got.Threads[pid].Processors // as far as this machine lets the test have the usual ones
	if got.Threads[pid] != thread || got.Limits["memory.max"] != "150" || content(string(g), "cgroup.freeze") != "0" {
		t.Errorf("the tree has %+v", got)
	}
}

func TestImagesMayLackSettingsButNotHaveTornOnes(t *testing.T) {
	for name, torn := range map[string]bool{"other.img": false, fileName: true} {
		dir, err := os.Open(string(groupOf(t, map[string]string{name: `{"limits":`})))
		if err != nil {
			t.Fatal(err)
		}
		if s, err := Load(dir); s != nil || (err != nil) != torn {
			t.Errorf("with %s: %v, %v", name, s, err)
		}
		dir.Close()
	}
}

func TestListsOfProcessorsAreWrittenAsTheKernelDoes(t *testing.T) {
	for text, want := range map[List]List{
		"": "", "0,1,2,5": "0-2,5", "63-64,1500": "63-64,1500", "8190-99999999999": "8190-8191", "x,-1,3-2": "",
	} {
		if got := listOf(text.mask()); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}
