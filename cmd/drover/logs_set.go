package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"

	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// setLogs prints the output of a set's members with their names: one after the other, or with Follow as it comes. A member
// that fails does not stop the others, and one without a log is no error.
func (a *app) setLogs(ctx context.Context, c *cluster, set render.Set, opts workerapi.LogOptions, w io.Writer) error {
	var mu sync.Mutex
	var all sync.WaitGroup
	shared, width, failures := *a, 0, make([]error, len(set.Members))
	shared.Printer = lockedNotes{a.Printer, &mu}
	for _, m := range set.Members {
		width = max(width, len(m.Name))
	}
	for i, m := range set.Members {
		out := &lineWriter{line: func(text []byte) error {
			mu.Lock()
			defer mu.Unlock()
			if j, is := w.(*jsonLines); is {
				return j.out.Encode(logLine{string(text), m.Name})
			}
			_, err := fmt.Fprintf(w, "%-*s | %s\n", width, m.Name, text)
			return err
		}}
		all.Go(func() {
			err := cmp.Or(shared.copyLogs(ctx, c, m.Name, opts, out), out.flush())
			hasNone := errs.KindOf(err) == errs.NotFound
			if err != nil && (hasNone || opts.Follow) {
				shared.Say("note: %s: %v", m.Name, err)
			}
			if !hasNone {
				failures[i] = err
			}
		})
		if !opts.Follow {
			all.Wait()
		}
	}
	all.Wait()
	return cmp.Or(failures...)
}

// lockedNotes lets several goroutines print notes.
type lockedNotes struct {
	render.Printer
	mu *sync.Mutex
}

func (p lockedNotes) Say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Printer.Say(format, args...)
}

// lineWriter calls line for each line, without its newline.
type lineWriter struct {
	line func([]byte) error
	rest []byte
}

func (l *lineWriter) Write(p []byte) (int, error) {
	l.rest = append(l.rest, p...)
	for {
		line, rest, ok := bytes.Cut(l.rest, []byte("\n"))
		if !ok {
			return len(p), nil
		}
		if err := l.line(line); err != nil {
			return 0, err
		}
		l.rest = rest
	}
}

// flush passes on a last line that has no newline.
func (l *lineWriter) flush() error {
	if len(l.rest) == 0 {
		return nil
	}
	return l.line(l.rest)
}
