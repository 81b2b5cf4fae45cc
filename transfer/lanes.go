package transfer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"drover/internal/errs"
	"drover/internal/wait"
)

const (
	// helloTimeout limits how long the target may take to answer HELLO.
	helloTimeout = 20 * time.Second
	// redialWait is the pause between attempts to reconnect, doubled up to redialMost.
	redialWait = 100 * time.Millisecond
	redialMost = 2 * time.Second
	// maxLanes limits a stream's connections. The SSH windows of that many channels add up to Window.
	maxLanes = Window / channelWindow
	// channelWindow is the number of bytes that an SSH channel sends before it waits for the peer.
	channelWindow = 2 << 20
)

// greet sends HELLO and records the answer.
func (o *outbox) greet(ctx context.Context, rw io.ReadWriteCloser, resume bool, lane int) (slots uint32, err error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { rw.Close() })()
	body, err := json.Marshal(hello{version, string(o.config.Migration), uint64(o.config.Epoch), resume, lane, o.key, o.config.Features})
	if err != nil {
		return 0, err
	}
	if _, err := rw.Write(plainFrame(fHello, body)); err != nil {
		return 0, lost(err)
	}
	asked := time.Now()
	if err := o.readState(rw); err != nil {
		if ctx.Err() != nil {
			return 0, errs.New(errs.Unavailable, "open the page stream: the target does not answer: %w", ctx.Err())
		}
		return 0, err
	}
	o.codec.answered(time.Since(asked))
	return o.targetState().slots, nil
}

// readState reads and handles one frame from the target.
func (o *outbox) readState(r io.Reader) error {
	f, err := readFrame(r, true)
	switch {
	case errors.Is(err, io.EOF):
		return lost(err)
	case err != nil:
		return err
	case f.codec != None:
		return protocol("%s is packed", f.kind)
	case f.kind == fFail:
		return decodeFailure(f.body)
	case f.kind != fState:
		return protocol("%s in mid-stream", f.kind)
	}
	s, err := decodeState(f.body)
	if err != nil {
		return err
	}
	return o.applyState(s)
}

// run serves the lanes, starting with rw, until ctx is done or the stream fails.
func (o *outbox) run(ctx context.Context, rw io.ReadWriteCloser) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var all sync.WaitGroup
	all.Go(func() { end(o.lane(ctx, 0, rw)) })
	if o.config.Redial != nil {
		all.Go(func() { o.widen(ctx, &all, end) })
	}
	all.Wait()
	return context.Cause(ctx)
}

// widen doubles the number of lanes whenever their SSH windows limit the rate. A link with low latency needs only one.
func (o *outbox) widen(ctx context.Context, all *sync.WaitGroup, end context.CancelCauseFunc) {
	for {
		var from, to int
		if o.wait(ctx, nil, func() bool {
			from, to = o.lanes, min(2*o.lanes, maxLanes)
			if from == to || !o.codec.windowLimited(from) {
				return false
			}
			o.lanes = to
			return true
		}) != nil {
			return
		}
		for n := from; n < to; n++ {
			all.Go(func() {
				// The first lane is enough to continue, so a refused extra lane is not an error.
				if rw, err := o.dial(ctx, n); err == nil {
					if err := o.lane(ctx, n, rw); !errors.Is(err, errNoLane) {
						end(err)
					}
				}
			})
		}
	}
}

// errNoLane means that an extra lane could not be reconnected.
var errNoLane = errors.New("the lane is given up")

// lane serves a lane's connection, and those that replace it.
func (o *outbox) lane(ctx context.Context, n int, rw io.ReadWriteCloser) error {
	for {
		err := o.serve(ctx, n, rw)
		o.lost(n)
		if ctx.Err() != nil || !errors.Is(err, ErrLost) || o.config.Redial == nil {
			return err
		}
		if rw, err = o.redial(ctx, n, err); err != nil {
			if n > 0 && ctx.Err() == nil {
				return errNoLane // if the failure is permanent, another lane reports it
			}
			return err
		}
	}
}

// drainTimeout is how long to keep reading after a write fails. The target may be sending the reason.
const drainTimeout = 2 * time.Second

// serve writes frames and reads the target's answers until either fails.
func (o *outbox) serve(ctx context.Context, lane int, rw io.ReadWriteCloser) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer rw.Close()
	defer context.AfterFunc(ctx, func() { rw.Close() })()
	o.codec.lanes(1)
	defer o.codec.lanes(-1)
	var both sync.WaitGroup
	both.Go(func() {
		err := o.write(ctx, lane, rw)
		late := time.AfterFunc(drainTimeout, func() { cancel(err) })
		<-ctx.Done()
		late.Stop()
	})
	both.Go(func() {
		for {
			if err := o.readState(rw); err != nil {
				cancel(err)
				return
			}
		}
	})
	both.Wait()
	return context.Cause(ctx)
}

// write sends queued frames until it fails. It combines small frames into one write.
func (o *outbox) write(ctx context.Context, lane int, rw io.Writer) error {
	w := bufio.NewWriterSize(Limit(ctx, Metered(rw, o.meter), o.config.Limiter), smallFrame)
	for {
		frame, n, err := o.take(ctx, lane, w.Buffered() == 0)
		if err != nil {
			return err
		}
		if frame == nil {
			if err := w.Flush(); err != nil {
				return lost(err)
			}
			continue
		}
		busy := 0
		if len(frame) <= smallFrame || o.codec.behind(o.linkBehind(rw)) {
			busy = 1
		}
		o.codec.writes(busy)
		_, err = w.Write(frame)
		o.codec.writes(-busy)
		if err != nil {
			return lost(err)
		}
		o.wrote(n)
	}
}

// Backlogged is a connection that knows how many written bytes wait for the network.
type Backlogged interface {
	Backlog() (bytes int, known bool)
}

// leastBacklog is the backlog, in bytes, that delayed acknowledgements do not explain.
const leastBacklog = 128 << 10

// linkBehind reports whether the link or a bandwidth limit holds the stream up. Frames also queue up when either end is
// short of CPU time. Compressing harder would make that worse.
func (o *outbox) linkBehind(rw io.Writer) bool {
	conn, ok := rw.(Backlogged)
	if !ok || o.config.Limiter != nil && o.config.Limiter.Limit() != rate.Inf {
		return true
	}
	bytes, known := conn.Backlog()
	return !known || bytes >= leastBacklog
}

// dial connects a lane and resumes the stream on it.
func (o *outbox) dial(ctx context.Context, lane int) (io.ReadWriteCloser, error) {
	rw, err := o.config.Redial(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := o.greet(ctx, rw, true, lane); err != nil {
		rw.Close()
		return nil, err
	}
	return rw, nil
}

// redial reconnects a lost lane, with backoff.
func (o *outbox) redial(ctx context.Context, lane int, why error) (io.ReadWriteCloser, error) {
	for pause := redialWait; ; pause = wait.Backoff(pause, redialWait, redialMost) {
		rw, err := o.dial(ctx, lane)
		if err == nil {
			o.mu.Lock()
			o.reconnects++
			o.mu.Unlock()
			return rw, nil
		}
		if !errors.Is(err, ErrLost) && errs.KindOf(err) != errs.Unavailable && ctx.Err() == nil {
			return nil, err
		}
		if !wait.Sleep(ctx, pause) {
			return nil, errors.Join(context.Cause(ctx), why)
		}
	}
}
