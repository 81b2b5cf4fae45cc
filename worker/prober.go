package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
)

const (
	// probeTimeout is how long a probe may take before the engine counts as hung. The CRIU engine times out after 10 s by
	// itself.
	probeTimeout = 15 * time.Second
	// askAgain is the interval for probing again while a feature is missing. CRIU may have been installed since, or
	// have been too busy.
	askAgain = time.Minute
)

// prober caches the engine's features. It runs one probe at a time in the background, so even an unkillable CRIU blocks
// nobody. It is safe for concurrent use.
type prober struct {
	engine engine.Engine
	log    *slog.Logger
	ctx    context.Context //nolint:containedctx // the worker's life
	end    context.CancelFunc

	mu     sync.Mutex
	known  chan struct{} // closed with the first answer about the installed CRIU
	stamp  string        // stampOf the CRIU that the last answer is about
	last   answer
	asking bool
}

type answer struct {
	engine.Features
	err   error
	until time.Time // when to probe again; zero means never
}

func (a answer) fit() error {
	if a.err != nil {
		return a.err
	}
	return a.Fit()
}

// lacks reports whether a lacks something that b has.
func (a answer) lacks(b answer) bool {
	return b.fit() == nil && (a.fit() != nil || b.LazyPages && !a.LazyPages || b.WPAsync && !a.WPAsync)
}

// wanted is the feature set that ends further probing.
var wanted = answer{Features: engine.Features{LazyPages: true, WPAsync: true}}

var errNotYet = errs.New(errs.Unavailable, "it is not known yet what CRIU can do on this host").WithNext("try again in a moment")

// newProber starts the first probe. The caller must call end.
func newProber(e engine.Engine, log *slog.Logger) *prober {
	p := &prober{engine: e, log: log, known: make(chan struct{}), last: answer{err: errNotYet, until: time.Now()}}
	p.ctx, p.end = context.WithCancel(context.Background())
	p.now()
	return p
}

// now returns the latest answer without blocking. It starts a new probe if the answer has expired, or if CRIU was
// replaced.
func (p *prober) now() answer {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.asking && p.stamp != "" && p.stamp != stampOf(p.last.Path) {
		p.known = make(chan struct{})
		p.stamp = ""
		p.last.until = time.Now()
	}
	if !p.asking && !p.last.until.IsZero() && !time.Now().Before(p.last.until) {
		p.asking = true
		go p.ask()
	}
	return p.last
}

// stampOf returns a text that changes when the CRIU at path is replaced, or "" for no path. It includes every criu in
// PATH, because path may be a wrapper.
func stampOf(path string) (stamp string) {
	if path == "" {
		return ""
	}
	files := []string{path}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		files = append(files, filepath.Join(dir, "criu"))
	}
	for _, file := range files {
		var st unix.Stat_t
		if unix.Stat(file, &st) == nil {
			stamp += fmt.Sprintln(st.Ino, st.Size, st.Mtim)
		}
	}
	return stamp
}

// soon is like now, but waits up to a second for the first answer, so that the first heartbeat is usually complete.
func (p *prober) soon(ctx context.Context) answer {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = p.await(ctx)
	return p.now()
}

// await waits for the first answer about the installed CRIU, for little more than probeTimeout.
func (p *prober) await(ctx context.Context) error {
	p.now()
	p.mu.Lock()
	known := p.known
	p.mu.Unlock()
	select {
	case <-known:
		return nil
	case <-ctx.Done():
		return errs.New(errs.KindOf(ctx.Err()), "%w: %w", errNotYet, ctx.Err())
	}
}

// ask runs one probe. No other starts until it returns, however long that takes.
func (p *prober) ask() {
	ctx, cancel := context.WithTimeout(p.ctx, probeTimeout)
	defer cancel()
	said := make(chan answer, 1)
	go func() {
		f, err := p.engine.Probe(ctx)
		said <- answer{Features: f, err: err}
	}()
	select {
	case a := <-said:
		p.keep(a, true)
	case <-time.After(probeTimeout + time.Second): // a working engine has noticed ctx by then
		p.keep(answer{Features: engine.Features{Engine: "criu"}, err: errs.New(errs.Unavailable, "CRIU has not said within %s what it can do: it hangs", probeTimeout).
			WithNext("see what `criu check` says on this host, and what state it is in")}, false)
		select {
		case a := <-said:
			p.keep(a, true)
		case <-p.ctx.Done():
		}
	}
}

// keep stores an answer and logs any change in whether trees can move. It ignores an answer that is worse than the
// last about the same CRIU: features are not lost under a running worker, so the host was just too busy.
func (p *prober) keep(a answer, over bool) {
	if p.ctx.Err() != nil { // the probe was cancelled by shutdown
		return
	}
	p.mu.Lock()
	before := p.last
	select {
	case <-p.known:
		if a.lacks(before) {
			a = before
		}
	default:
		close(p.known)
	}
	if p.stamp == "" {
		p.stamp = stampOf(a.Path)
	}
	if a.lacks(wanted) {
		a.until = time.Now().Add(askAgain)
	}
	p.last = a
	p.asking = !over
	p.mu.Unlock()
	first := errors.Is(before.err, errNotYet)
	switch why := a.fit(); {
	case why != nil && (before.fit() == nil || why.Error() != before.fit().Error()): // running and held trees are not affected
		p.log.Warn("this host can neither checkpoint nor move trees, and takes none", "error", why, "next", errs.NextOf(why))
	case why == nil && before.fit() != nil && !first:
		p.log.Info("this host can checkpoint and move trees now", "engine", a.Version)
	}
}
