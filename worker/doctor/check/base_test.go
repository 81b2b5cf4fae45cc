package check

import (
	"slices"
	"testing"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
)

// A root is never taken for the holder of a lock, so a child in its place would hide one.
func TestTheRootIsTheFirstOfATreesProcesses(t *testing.T) {
	tree := NewTree(workload.Spec{})
	tree.Procs = []Process{{Pid: 500}}
	for pid := range 1000 {
		tree.Members[pid+1] = true
	}
	if pids := tree.Pids(); pids[0] != 500 || len(slices.Compact(slices.Sorted(slices.Values(pids)))) != 1000 {
		t.Errorf("the processes are %v", pids)
	}
}

func TestAStateThatRecursLastsIfItIsMostlyThere(t *testing.T) {
	for pattern, want := range map[string]bool{"xx.xxx.x..xxx": true, "x...x...x...": false, "....": false} {
		i := 0
		persists, got := Recurs(func() bool { i++; return pattern[i-1] == 'x' }), true
		for got && i < len(pattern) {
			got = persists()
		}
		if got != want {
			t.Errorf("%s: it lasts: %v", pattern, got)
		}
	}
}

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
