// Package addresstest holds an address.Address to its contract. Start with Run.
package addresstest

import (
	"errors"
	"os"
	"testing"

	"drover/internal/errs"
	"drover/worker/network/address"
)

// Run takes an address through its life, and makes every call twice. answers reports whether another machine gets an
// answer at the address; it may wait for one if want is true.
func Run(t *testing.T, a address.Address, answers func(want bool) bool) {
	ctx, reachable := t.Context(), a.Addr().IsValid() && a.Connected()
	step := func(what string, want bool, do func() error) {
		t.Helper()
		if err := errors.Join(do(), do()); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if want = want && reachable; answers(want) != want {
			t.Fatalf("after %s, another machine gets an answer: %v", what, !want)
		}
	}
	if who, err := a.Holder(ctx); who != "" || errs.Except(err, address.ErrUnknown) != nil {
		t.Errorf("a free address is held by %q: %v", who, err)
	}
	step("Detach before Attach", false, func() error { return a.Detach(ctx) })
	step("a fenced Attach", false, func() error { return a.Attach(ctx, true) })
	if _, err := os.Stat(a.NetNS()); a.NetNS() != "" && err != nil {
		t.Errorf("its namespace: %v", err)
	}
	step("Publish", true, func() error { return a.Publish(ctx) })

	group := t.TempDir()
	if f, err := a.Timed(group); err != nil || f.Cgroup != group || f.Address != a.Addr() || f.NetNS != a.NetNS() {
		t.Errorf("its timed fence is %+v: %v", f, err)
	}
	if len(a.Senders(group)) == 0 {
		t.Error("nothing tells its packets from others")
	}

	step("Fence", false, func() error { return a.Fence(ctx) })
	step("Withdraw", false, func() error { return a.Withdraw(ctx) })
	step("a fenced Attach after Withdraw", false, func() error { return a.Attach(ctx, true) })
	step("Publish after Withdraw", true, func() error { return a.Publish(ctx) })
	step("Withdraw after Publish", false, func() error { return a.Withdraw(ctx) })
	step("Detach behind the fence", false, func() error { return a.Detach(ctx) })
	if _, err := os.Stat(a.NetNS()); err == nil {
		t.Error("its namespace is left")
	}
	step("an open Attach", true, func() error { return a.Attach(ctx, false) }) // so no fence was left
	step("Detach", false, func() error { return a.Detach(ctx) })
}
