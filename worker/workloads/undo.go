package workloads

import "context"

// undo is a stack of clean-up functions.
type undo []func(context.Context) error

func (u *undo) add(f func(context.Context) error) { *u = append(*u, f) }

// keep cancels the clean-up.
func (u *undo) keep() { *u = nil }

// run calls the functions, newest first. It is meant for defer, and ignores ctx's cancellation.
func (u *undo) run(ctx context.Context, h *Host) {
	ctx = context.WithoutCancel(ctx)
	for i := len(*u) - 1; i >= 0; i-- {
		if err := (*u)[i](ctx); err != nil {
			h.log.Error("cannot undo a step", "error", err)
		}
	}
}
