package transfer

import (
	"context"
	"errors"
	"io"
	"sync"

	"drover/internal/errs"
	"drover/internal/wait"
)

// unpackers is how many goroutines unpack frames and compute pages' digests.
const unpackers = 2

// AckEvery is the number of wire bytes applied between two STATE frames.
const AckEvery = 1 << 20

// Receive receives a page stream over one connection and closes it. It returns when the stream is staged: everything
// has arrived, all digests match and the source has been told. It also returns at the first error or when ctx ends.
//
// Content that target has retained is invalid afterwards. Use a Receiver to keep it until Close.
func Receive(ctx context.Context, rw io.ReadWriteCloser, target Target) (Result, error) {
	r := NewReceiver(target)
	defer r.Close()
	return r.Serve(ctx, rw)
}

// Receiver is the target's end of a page stream. Call Serve for each connection, concurrently or in sequence, until a
// call returns nil or an error other than ErrLost.
type Receiver struct {
	merge *merge
	ctx   context.Context // for the goroutines that merge, unpack and apply frames
	end   context.CancelFunc
	all   sync.WaitGroup // waits for those goroutines
	over  chan struct{}  // closed when the stream is staged or has failed for good

	applying sync.Mutex // held while the applier is used
	applier  *applier

	mu      sync.Mutex
	started bool
	lanes   map[int]io.Closer // the connection that each lane has now
	state   state             // as reported to the source
	applied uint64            // frames; the state may be older
	untold  int               // bytes applied since state was updated
	result  Result            // valid once over is closed, as is err
	err     error
	changed wait.Signal
}

// NewReceiver makes a receiver that fills target.
func NewReceiver(target Target) *Receiver {
	r := &Receiver{
		merge: newMerge(), applier: newApplier(target), over: make(chan struct{}),
		lanes: map[int]io.Closer{},
	}
	r.ctx, r.end = context.WithCancel(context.Background())
	return r
}

// received is an incoming frame, before or after unpacking.
type received struct {
	*frame
	payload []byte
	sums    []Digest // digests of a PUT's pages; the applier adds those of patches
	err     error
}

// Serve serves one connection, which it closes.
func (r *Receiver) Serve(ctx context.Context, rw io.ReadWriteCloser) (Result, error) {
	defer rw.Close()
	if _, over, err := r.outcome(); over && err != nil {
		return Result{}, err
	}
	err := r.serve(ctx, rw)
	if err != nil && ctx.Err() != nil {
		err = errs.New(errs.KindOf(ctx.Err()), "receive pages: %w", ctx.Err())
	}
	if err != nil && !errors.Is(err, ErrLost) {
		r.finish(err)
	}
	result, over, failed := r.outcome()
	switch {
	case over && failed != nil:
		return Result{}, failed
	case err != nil: // even if staged: the source was not told on this connection
		return Result{}, err
	}
	return result, nil
}

// Store returns the store that will hold the pages. The Receiver owns it. Call it before Serve.
func (r *Receiver) Store() (*Store, error) {
	r.applying.Lock()
	defer r.applying.Unlock()
	return r.applier.reserve()
}

// Stop ends the stream, closes the open file and space, and makes running calls of Serve return. The Target is not
// called afterwards. The store stays valid.
func (r *Receiver) Stop() error {
	r.finish(ErrClosed)
	r.all.Wait()
	r.applying.Lock()
	defer r.applying.Unlock()
	return r.applier.leave()
}

// Close stops the stream and frees the store, including all Content passed to PageWriters.
func (r *Receiver) Close() error {
	err := r.Stop()
	r.applying.Lock()
	defer r.applying.Unlock()
	return errors.Join(err, r.applier.close())
}

// finish marks the stream as failed.
func (r *Receiver) finish(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.finishLocked(Result{}, err)
}

// finishLocked records the stream's outcome. Only the first call counts.
func (r *Receiver) finishLocked(result Result, err error) {
	select {
	case <-r.over:
	default:
		r.result, r.err = result, err
		close(r.over)
	}
	r.end()
}

func (r *Receiver) outcome() (result Result, over bool, err error) {
	select {
	case <-r.over:
		return r.result, true, r.err
	default:
		return Result{}, false, nil
	}
}

// serve reads a connection's frames and reports the stream's state on it.
func (r *Receiver) serve(ctx context.Context, rw io.ReadWriteCloser) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(ctx, func() { rw.Close() })()
	lane, told, err := r.welcome(rw)
	if err != nil {
		return sendFailure(rw, err)
	}
	defer r.leave(lane, rw)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop(nil)
	reading.Go(func() {
		err := r.read(ctx, rw)
		if errors.Is(err, ErrLost) {
			r.settle(ctx) // frames received before the loss may still finish or fail the stream
		}
		stop(err)
	})
	return r.inform(ctx, rw, told)
}

// read queues frames until the connection ends or violates the protocol.
func (r *Receiver) read(ctx context.Context, rw io.Reader) error {
	for {
		f, err := readFrame(rw, false)
		if errors.Is(err, io.EOF) {
			err = lost(err)
		}
		if err == nil && (f.kind == fHello || f.number == 0) {
			err = protocol("%s with number %d in mid-stream", f.kind, f.number)
		}
		if err == nil {
			err = r.merge.add(ctx, f)
		}
		if err != nil {
			return err
		}
	}
}

// settle waits until all frames that arrived in order are applied.
func (r *Receiver) settle(ctx context.Context) {
	for {
		r.mu.Lock()
		applied, changed := r.applied, r.changed.Next()
		r.mu.Unlock()
		if r.merge.emptyAt(applied + 1) {
			return
		}
		select {
		case <-changed:
		case <-r.over:
			return
		case <-ctx.Done():
			return
		}
	}
}

// inform sends state changes to the source until ctx or the stream ends, and then sends the outcome.
func (r *Receiver) inform(ctx context.Context, rw io.Writer, told state) error {
	for {
		r.mu.Lock()
		now, changed := r.state, r.changed.Next()
		r.mu.Unlock()
		if now != told {
			if err := writeState(rw, now); err != nil {
				return err
			}
			told = now
			continue
		}
		select {
		case <-changed:
			continue
		case <-r.over:
		case <-ctx.Done():
		}
		_, over, err := r.outcome()
		switch {
		case !over:
			return sendFailure(rw, context.Cause(ctx))
		case err != nil:
			return sendFailure(rw, err)
		case told.staged:
			return nil
		}
		r.mu.Lock()
		now = r.state // staged was set before over was closed
		r.mu.Unlock()
		return writeState(rw, now)
	}
}

// startLocked starts the goroutines that merge, unpack and apply frames. It is idempotent.
func (r *Receiver) startLocked() {
	if r.started {
		return
	}
	r.started = true
	frames := newStage[*received](unpackers)
	r.all.Go(func() {
		for {
			f, err := r.merge.take(r.ctx)
			if err != nil {
				return
			}
			if f.codec == None && f.kind != fPut && f.raw <= minCompressedFile {
				err = frames.pass(r.ctx, &received{frame: f, payload: f.body})
			} else {
				err = frames.put(r.ctx, &received{frame: f})
			}
			if err != nil {
				return
			}
		}
	})
	for range unpackers {
		r.all.Go(func() {
			u := newUnpacker()
			defer u.close()
			frames.work(r.ctx, func(f *received) { f.prepare(u, r.applier.digest) })
		})
	}
	r.all.Go(func() {
		if err := frames.each(r.ctx, r.apply); err != nil {
			r.finish(err) // no effect if the stream has already ended
		}
	})
}

// apply applies a frame and updates the state for the source.
func (r *Receiver) apply(f *received) error {
	if f.err != nil {
		return f.err
	}
	r.applying.Lock()
	answer, err := r.applier.frame(f)
	now, result := r.applier.state, r.applier.result
	r.applying.Unlock()
	if err != nil {
		return err
	}
	size := f.wireSize()
	f.release()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.applied = now.applied
	if r.untold += size; answer || r.untold >= AckEvery {
		r.untold, r.state = 0, now
	}
	r.changed.Broadcast()
	if now.staged { // under the same lock as the state, so that the source's disconnect does not look like a loss
		r.finishLocked(result, nil)
	}
	return nil
}

// prepare does the work that needs no order: it unpacks the frame and digests its whole pages.
func (f *received) prepare(u *unpacker, d *digester) {
	if f.err != nil {
		return
	}
	if f.payload, f.err = u.unpack(f.frame); f.err == nil && f.kind == fPut {
		f.sums, f.err = sumPages(d, f.payload)
	}
}

// release returns an applied frame's buffers to the pool.
func (f *received) release() {
	putBuffer(f.body)
	if f.codec != None {
		putBuffer(f.payload)
	}
	f.payload = nil
}

// sumPages validates a PUT and digests its whole pages. Patched pages must wait, because they depend on earlier frames.
func sumPages(d *digester, payload []byte) (sums []Digest, err error) {
	r, err := readPut(payload)
	if err != nil {
		return nil, err
	}
	for {
		p, ok, err := r.page()
		if !ok {
			return sums, err
		}
		if p.whole() {
			sums = d.appendOf(sums, p.pieces)
		} else {
			sums = append(sums, Digest{})
		}
	}
}
