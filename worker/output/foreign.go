package output

import (
	"context"
	"io"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// This file reads the logs that other programs keep of adopted workloads: systemd's journal, and those of container
// managers. Start with CopyForeign.
//
// Such a log has no offsets. A position in it is the time of a line in nanoseconds, plus the number of earlier lines with
// the same time. So a reader can go on with the log of another host, as exactly as the clocks agree.

const (
	// lastLinesWithin is how long the last output of an ended program may take to reach its log.
	lastLinesWithin = time.Second
	maxPiece        = 64 << 10
)

// ForeignLine is one entry of a log. Text ends in a newline, unless the next entry continues it.
type ForeignLine struct {
	Time time.Time
	Text []byte
}

// ForeignLog calls got for the lines of a log, one at a time and the oldest first. Of opts it reads Stream, Tail, Follow and
// Since; it may return lines before Since.
type ForeignLog func(ctx context.Context, opts workerapi.LogOptions, got func(ForeignLine) error) error

// CopyForeign copies a log to w. With opts.Follow it goes on until ctx is done or exit is closed. exit is nil if the program has
// ended.
func CopyForeign(ctx context.Context, read ForeignLog, opts workerapi.LogOptions, exit <-chan struct{}, w io.Writer) error {
	if !slices.Contains([]string{"", "stdout", "stderr"}, opts.Stream) {
		return errs.New(errs.Invalid, "there is no stream %q", opts.Stream).WithNext("choose stdout or stderr")
	}
	c := &copier{read: read, opts: opts, to: w, at: opts.From[pieceStream]}
	if err := c.write(nil); err != nil { // an empty piece tells a follower that the host answers
		return err
	}
	if !opts.Follow {
		return c.copy(ctx, false)
	}
	var err error
	if exit != nil {
		err = c.follow(ctx, exit)
	}
	if err == nil && wait.Sleep(ctx, lastLinesWithin) {
		err = c.copy(ctx, false)
	}
	if ctx.Err() != nil || errs.KindOf(err) == errs.NotFound && (exit != nil || len(opts.From) > 0) { // its container is being replaced
		return nil //nolint:nilerr // both are ordinary ends of following
	}
	return err
}

// pieceStream is the stream of all pieces: a log has one position for both.
const pieceStream = "stdout"

type copier struct {
	read ForeignLog
	opts workerapi.LogOptions
	to   io.Writer
	at   int64 // the position of the newest line that was copied, or 0
}

func (c *copier) follow(ctx context.Context, exit <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_ = wait.On(ctx, exit)
		cancel()
	}()
	if err := c.copy(ctx, true); ctx.Err() == nil {
		return err
	}
	return nil
}

// copy copies the lines that follow the position.
func (c *copier) copy(ctx context.Context, follow bool) error {
	opts, after := c.opts, c.at
	if opts.Follow = follow; after > 0 {
		opts.Tail, opts.Since = 0, time.Unix(0, after).Add(-time.Second)
	}
	var last time.Time
	var at int64
	return c.read(ctx, opts, func(l ForeignLine) error {
		if at++; !l.Time.Equal(last) {
			last, at = l.Time, l.Time.UnixNano()
		}
		if at <= after || l.Time.Before(opts.Since) {
			return nil
		}
		c.at = max(c.at, at)
		for part := range slices.Chunk(l.Text, maxPiece) {
			if err := c.write(part); err != nil {
				return err
			}
		}
		return nil
	})
}

// write sends text that ends at the position.
func (c *copier) write(text []byte) (err error) {
	if c.opts.Pieces {
		return workerapi.WritePiece(c.to, workerapi.Piece{Stream: pieceStream, At: c.at - int64(len(text)), Data: text})
	}
	if len(text) > 0 {
		_, err = c.to.Write(text)
	}
	return err
}
