package coordinator

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"drover/coordinator/fleet"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// fakeLine is a line of a workload's output: its number, in so many bytes that a position tells the line.
const fakeLine = "%07d\n"

// write has a workload write a line each few milliseconds wherever it runs, until ctx is done. What it writes next is in its memory: a tree that is
// taken back goes on from where it was frozen.
func (w *world) write(ctx context.Context, name string) {
	for ctx.Err() == nil {
		w.mu.Lock()
		if on := w.running[name]; on != "" {
			w.hosts[on].output[name]++
		}
		w.mu.Unlock()
		time.Sleep(3 * time.Millisecond) //nolint:forbidigo // the pace of a program, in a bubble
	}
}

// written returns how many lines a workload's output has on this host.
func (h *fakeWorker) written(name string) int {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	return h.output[name]
}

// Logs copies lines as a worker does: until the tree is gone from this host, if it is to follow.
func (h *fakeWorker) Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	const size = int64(len("0000000\n"))
	at := opts.From["stdout"]
	for first := true; ; first = false {
		h.world.mu.Lock()
		tree, lines, dead := h.trees[name], int64(h.output[name]), h.dead
		lives := tree != nil && !fleet.Ended(tree.state)
		h.world.mu.Unlock()
		switch {
		case dead:
			return errs.New(errs.Unavailable, "%s is off", h.name)
		case first && tree == nil:
			return errs.New(errs.NotFound, "%s has no %s", h.name, name)
		case first && opts.Pieces:
			if err := workerapi.WritePiece(w, workerapi.Piece{Stream: "stdout", At: at}); err != nil {
				return err
			}
		}
		var text bytes.Buffer
		for n := at / size; n < lines; n++ {
			fmt.Fprintf(&text, fakeLine, n+1)
		}
		var err error
		if opts.Pieces {
			err = workerapi.WritePiece(w, workerapi.Piece{Stream: "stdout", At: at, Data: text.Bytes()})
		} else {
			_, err = w.Write(text.Bytes())
		}
		at += int64(text.Len())
		if err != nil || !opts.Follow || !lives {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(7 * time.Millisecond):
		}
	}
}
