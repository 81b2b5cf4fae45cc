package transfer

import (
	"context"
	"io"

	"golang.org/x/time/rate"
)

// limitBurst is how far a limited writer may run ahead, in bytes.
const limitBurst = 256 << 10

// NewLimiter returns a bandwidth limiter; see SetLimit. Streams that share a limiter share the bandwidth.
func NewLimiter(bytesPerSecond int64) *rate.Limiter {
	l := rate.NewLimiter(rate.Inf, limitBurst)
	SetLimit(l, bytesPerSecond)
	return l
}

// SetLimit sets a limiter's rate in bytes per second; 0 means unlimited. It takes effect within a fraction of a second,
// even during a write.
func SetLimit(l *rate.Limiter, bytesPerSecond int64) {
	if bytesPerSecond <= 0 {
		l.SetLimit(rate.Inf)
		return
	}
	l.SetLimit(rate.Limit(bytesPerSecond))
}

type limited struct {
	ctx context.Context
	w   io.Writer
	l   *rate.Limiter
}

// Limit returns a writer that l throttles. Waiting ends when ctx is done. Nest calls to combine limits.
func Limit(ctx context.Context, w io.Writer, l *rate.Limiter) io.Writer {
	if l == nil {
		return w
	}
	return &limited{ctx, w, l}
}

func (w *limited) Write(p []byte) (n int, err error) {
	for len(p) > 0 {
		m := min(len(p), w.portion())
		if err := w.l.WaitN(w.ctx, m); err != nil {
			return n, err
		}
		m, err := w.w.Write(p[:m])
		n, p = n+m, p[m:]
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// portion returns how many bytes to write before checking the limit again: 50 ms worth.
func (w *limited) portion() int {
	burst := max(1, w.l.Burst())
	if limit := w.l.Limit(); limit != rate.Inf {
		return min(burst, max(1<<10, int(limit/20)))
	}
	return burst
}
