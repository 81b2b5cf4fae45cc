package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func init() {
	deeds["sealed memfd"] = func() error { return keep(unix.MemfdCreate("m", unix.MFD_NOEXEC_SEAL)) }
	deeds["deny write exec"] = func() error { return unix.Prctl(unix.PR_SET_MDWE, unix.PR_MDWE_REFUSE_EXEC_GAIN, 0, 0, 0) }
}

func TestATreeNeedsLinux63OnlyForWhatItHas(t *testing.T) {
	cases := map[string][]string{"memfd": nil}
	if !check.OlderKernel(kernelOf(t), "6.3") { // no older kernel has such trees
		cases["sealed memfd"], cases["deny write exec"] = []string{workerapi.ExecSealed}, []string{workerapi.WriteExecDenied}
	}
	for what, want := range cases {
		tree, _ := victim(t, what)
		in, err := inspectTree(t.Context(), tree, adopted(), 1, here)
		if err != nil {
			t.Fatal(err)
		}
		in.tree.IsService, in.tree.Inv.DeniesWriteExec, in.tree.Inv.Engine.Kernel = true, true, "6.3" // its unit has the setting
		if err := findKernelFeatures(t.Context(), in.tree); err != nil || !slices.Equal(in.tree.Inv.Needs, want) {
			t.Errorf("%s: it needs %v, %v", what, in.tree.Inv.Needs, err)
		}
	}
}

func TestTheDoctorNamesTheTrackerAndOnlyTheCostsThatATreeHas(t *testing.T) {
	facts := here
	facts.Tracker, facts.KernelLacks = "hash", []workerapi.KernelFeature{
		{Name: workerapi.FeatureWP, Since: "6.12.11"}, {Name: workerapi.FeatureCacheEvents, Since: "6.6"},
		{Name: workerapi.FeatureCtimeEvents, Since: "6.13"}, {Name: "tcx", Since: "6.6"},
	}
	tree, _ := victim(t, "nothing")
	volume := t.TempDir()
	spec := adopted(func(s *workload.Spec) { s.Volumes = []workload.Volume{{Host: volume, Inside: volume}} })
	wantPause := func(want ...string) {
		t.Helper()
		inv, err := doctorOf(facts, workload.Status{Name: spec.Name, Spec: spec, State: workload.Running, Pid: tree.Pid}).Inspect(t.Context(), spec.Name)
		isOther := func(f workerapi.Finding) bool { return f.Check != workerapi.CheckPause }
		got := slices.DeleteFunc(slices.Clone(inv.Findings), isOther)
		if err != nil || !slices.EqualFunc(got, want, func(f workerapi.Finding, want string) bool { return strings.Contains(f.Detail, want) }) {
			t.Errorf("got %+v, %v; want %q", got, err, want)
		}
		if cold := slices.DeleteFunc(inv.ForCold().Findings, isOther); len(cold) > 0 {
			t.Errorf("a cold move gets %+v", cold)
		}
	}
	wantPause("tracker hash")
	large, err := os.Create(filepath.Join(volume, "large"))
	if err != nil {
		t.Fatal(err)
	}
	defer large.Close()
	if err := unix.Fallocate(int(large.Fd()), 0, 0, 64<<20); err != nil {
		t.Fatal(err)
	}
	wantPause("6.12.11", workerapi.FeatureCacheEvents)
	for i := range 5000 {
		if err := os.Link(large.Name(), fmt.Sprint(large.Name(), i)); err != nil {
			t.Fatal(err)
		}
	}
	wantPause("6.12.11", workerapi.FeatureCacheEvents, workerapi.FeatureCtimeEvents)
}
