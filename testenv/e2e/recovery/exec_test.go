package recovery

import (
	"regexp"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// commandEndsWithLease checks that a command of drover exec does not run on beside a frozen tree, while the worker hangs.
func (f *field) commandEndsWithLease(t *testing.T, owner *cluster.Member) {
	t.Helper()
	runs := func() bool { return len(owner.Processes(regexp.MustCompile(`^sleep 4711`))) > 0 }
	var ended chan error
	hosttest.Eventually(t, "a command runs in the workload", func() bool {
		if ended == nil || len(ended) > 0 { // the lease may have run out by itself
			ended = make(chan error, 1)
			go func() {
				_, err := f.Drover(t.Context(), "exec", name, "--", "sleep", "4711")
				ended <- err
			}()
		}
		return runs()
	})
	resume := stop(t, owner, workerProcess)
	hosttest.Eventually(t, "the tree is frozen, and the command has ended", func() bool { return frozen(owner) && !runs() })
	resume()
	if err := <-ended; err == nil {
		t.Error("drover exec succeeds, although its command was ended")
	}
	f.speaks(t, owner)
}
