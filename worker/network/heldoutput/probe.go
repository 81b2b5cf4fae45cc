package heldoutput

import (
	"sync/atomic"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/network"
)

const needs = "the kernel needs nfnetlink_queue, and either nft_queue or nft_compat with xt_NFQUEUE"

// able is set once a probe has succeeded. A failure is not remembered: somebody may load the modules.
var able atomic.Bool

// Probe returns why this kernel cannot hold output, nil if it can. It tries in an empty network namespace.
func Probe() error {
	if able.Load() {
		return nil
	}
	err := network.Within("/proc/thread-self/ns/net", func() error { // which brings the thread back
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		q, err := openQueues()
		if err != nil {
			return err
		}
		defer q.Close()
		return addRules()
	})
	if err != nil {
		return errs.New(errs.Refused, "this host cannot hold output: %w", err).WithNext(needs)
	}
	able.Store(true)
	return nil
}
