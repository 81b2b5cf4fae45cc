package prepare

import (
	"cmp"
	"context"
	"io"
	"sync"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// pieceWithin is how long a copy waits for its next piece.
const pieceWithin = time.Minute

// Receiver joins the pieces that the leader passes on into streams, one at a time.
type Receiver struct {
	// Install reads a stream; it is local.Controller.ReceiveAhead.
	Install func(context.Context, io.Reader) error

	mu      sync.Mutex
	current *incoming
}

// incoming is a copy that is being unpacked.
type incoming struct {
	id     string
	offset int64
	stream *io.PipeWriter
	idle   *time.Timer
	ended  chan error
}

// Receive implements workerapi.Calls.ReceiveNeeded.
func (r *Receiver) Receive(p workerapi.NeededPiece) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.File != nil {
		_ = r.endLocked() // its sender has gone
		from, to := io.Pipe()
		in := &incoming{id: p.Copy, stream: to, idle: time.AfterFunc(pieceWithin, func() { _ = to.Close() }), ended: make(chan error, 1)}
		go func() {
			in.ended <- r.Install(context.Background(), from) // it outlasts this call, and ends with its stream
			_ = from.Close()
		}()
		r.current = in
	}
	in := r.current
	if in == nil || in.id != p.Copy || in.offset != p.Offset {
		return errs.New(errs.Conflict, "the copy was interrupted").WithNext("repeat the command")
	}
	in.idle.Reset(pieceWithin)
	in.offset += int64(len(p.Data))
	if _, err := in.stream.Write(p.Data); err != nil || p.Last {
		return r.endLocked()
	}
	return nil
}

// endLocked ends the current stream, and returns the result of its copy.
func (r *Receiver) endLocked() error {
	in := r.current
	if r.current = nil; in == nil {
		return nil
	}
	in.idle.Stop()
	return cmp.Or(in.stream.Close(), <-in.ended)
}
