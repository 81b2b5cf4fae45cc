package criu

import "golang.org/x/sys/unix"

// goFirst gives the calling thread real-time priority, which a CRIU started from it inherits. The frozen tree waits for
// CRIU, so CRIU should not wait for other programs. If that is not permitted, the priority stays as it is.
func goFirst() error {
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}, 0)
	return nil
}
