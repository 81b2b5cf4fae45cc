package resources

import (
	"context"
	"log/slog"
)

// Undo is a stack of clean-up functions.
type Undo []func(context.Context) error

// Add pushes a function.
func (u *Undo) Add(f func(context.Context) error) { *u = append(*u, f) }

// Keep cancels the clean-up.
func (u *Undo) Keep() { *u = nil }

// Run calls the functions, newest first. It is meant for defer, and ignores ctx's cancellation.
func (u *Undo) Run(ctx context.Context, log *slog.Logger) {
	ctx = context.WithoutCancel(ctx)
	for i := len(*u) - 1; i >= 0; i-- {
		if err := (*u)[i](ctx); err != nil {
			log.Error("cannot undo a step", "error", err)
		}
	}
}
