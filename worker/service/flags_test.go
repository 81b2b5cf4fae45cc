package service

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
)

// advised has mappings with every advice that a mapping keeps, of all kinds of memory, says so and waits.
func advised() int {
	for _, kind := range []int{unix.MAP_PRIVATE, unix.MAP_SHARED, unix.MAP_PRIVATE | unix.MAP_NORESERVE} {
		for _, advice := range []int{
			unix.MADV_NORMAL, unix.MADV_RANDOM, unix.MADV_SEQUENTIAL, unix.MADV_DONTFORK, unix.MADV_DONTDUMP, unix.MADV_HUGEPAGE,
			unix.MADV_NOHUGEPAGE, unix.MADV_WIPEONFORK,
		} {
			b, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, kind|unix.MAP_ANONYMOUS)
			if err != nil {
				fmt.Println(err)
				return 1
			}
			_ = unix.Madvise(b, advice) // not every kind takes each
			for i := 0; i < len(b); i += os.Getpagesize() {
				b[i] = 1
			}
		}
	}
	fmt.Println("ready")
	end := make(chan os.Signal, 1)
	signal.Notify(end, unix.SIGTERM)
	<-end
	return 0
}

// settable are the flags that CRIU keeps.
var settable = strings.Fields("gd lo nr ht dp sr rr dc dd mg hg nh wf")

// adviceOf returns the flags of a workload's larger mappings that a program can set.
func (s site) adviceOf(name string) (all []string) {
	s.t.Helper()
	pid := s.do(step{Do: "get", Name: name}).Status.Pid
	place, kernels := "", false
	for line := range strings.Lines(s.sh(fmt.Sprintf("cat /proc/%d/smaps", pid))) {
		if before, _, ok := strings.Cut(line, " "); ok && strings.Contains(before, "-") {
			place, kernels = before, strings.Contains(line, " [v") // vdso and vvar, which CRIU may put elsewhere
		}
		flags, ok := strings.CutPrefix(line, "VmFlags:")
		if !ok {
			continue
		}
		set := []string{}
		for flag := range strings.FieldsSeq(flags) {
			if slices.Contains(settable, flag) {
				set = append(set, flag)
			}
		}
		if len(set) > 0 && !kernels {
			all = append(all, place+" "+strings.Join(set, " "))
		}
	}
	return all
}

func TestAPointHasWhatAProgramHasAdvisedOfItsMemory(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	const program = "/usr/local/bin/advised" // a tree has no race detector
	if err := alpha.Install("/proc/self/exe", program); err != nil {
		t.Fatal(err)
	}
	alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{Name: "advised", Kind: workload.Run, Command: []string{program, "advised"}}})
	alpha.until("grep -q ready /var/lib/drover/workloads/advised/output/stdout")
	before := alpha.adviceOf("advised")
	if len(before) < 8 {
		t.Fatalf("it has %q", before)
	}
	point := alpha.do(step{Do: "points", Name: "advised", Epoch: 1, Dir: "/root/points", Count: 2, Grace: 300 * time.Millisecond}).Point
	alpha.do(step{Do: "stop", Name: "advised", Signal: 9})
	alpha.do(step{Do: "restore", Name: "advised", Dir: point.Dir, Epoch: 1})
	if after := alpha.adviceOf("advised"); strings.Join(after, "\n") != strings.Join(before, "\n") {
		t.Errorf("it had\n%s\nand has\n%s", strings.Join(before, "\n"), strings.Join(after, "\n"))
	}
	alpha.do(step{Do: "rm", Name: "advised", Force: true})
}
