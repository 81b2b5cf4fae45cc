package inject

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

func TestAllThreadsShareARealTimePriorityAndGiveItBack(t *testing.T) {
	expect := func(want uint32) {
		t.Helper()
		tids, err := proc.Threads(os.Getpid())
		if err != nil || len(tids) < 2 {
			t.Fatalf("the threads are %v: %v", tids, err)
		}
		for _, tid := range tids {
			if a, err := unix.SchedGetAttr(tid, 0); err == nil && a.Policy != want {
				t.Errorf("thread %d has the policy %d, want %d", tid, a.Policy, want)
			}
		}
	}
	was, err := unix.SchedGetAttr(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	want := was.Policy
	_ = asTracer(func() error {
		if unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1}, 0) == nil { // it takes a capability
			want = unix.SCHED_RR
		}
		return nil
	})
	inRealTime(func() {
		_ = asTracer(func() error { expect(want); return nil })
	})
	expect(was.Policy)
}
