package web

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
)

const (
	taskWithin = 2 * time.Hour
	maxNotes   = 32 << 10
)

// task is an action of many steps. It goes on if the browser leaves, so that a restart never ends after the stop.
type task struct {
	Title, Back  string
	Began, Ended time.Time
	Notes        string
	Err          error

	form string // what was confirmed
}

// tasks holds the latest task of each action and name, by the path of its page.
type tasks struct {
	mu     sync.Mutex
	latest map[string]*task
}

// begin runs a task. A second click on its button only joins the first.
func (ts *tasks) begin(ctx context.Context, path string, t *task, run func(context.Context, io.Writer) error) error {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if old := ts.latest[path]; old != nil && old.Ended.IsZero() {
		if old.form == t.form {
			return nil
		}
		return errs.New(errs.Conflict, "%q is under way already", t.Title).WithNext("try again when that has ended")
	}
	ts.latest[path], t.Began = t, time.Now()
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), taskWithin)
		defer cancel()
		err := run(ctx, taskNotes{ts, t})
		ts.mu.Lock()
		defer ts.mu.Unlock()
		t.Err, t.Ended = err, time.Now()
	}()
	return nil
}

func (ts *tasks) get(path string) (task, error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.latest[path]; t != nil {
		return *t, nil
	}
	return task{}, errs.New(errs.NotFound, "this page has not begun that")
}

// taskNotes keeps the end of a task's progress.
type taskNotes struct {
	all *tasks
	of  *task
}

func (n taskNotes) Write(p []byte) (int, error) {
	n.all.mu.Lock()
	defer n.all.mu.Unlock()
	text := slices.Concat([]byte(n.of.Notes), p)
	n.of.Notes = string(text[max(0, len(text)-maxNotes):])
	return len(p), nil
}

func (s *Server) serveTask(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readWithin)
	defer cancel()
	p := s.newPage(r)
	oneRow(p)
	p.Overview, _ = s.cluster.Overview(ctx, p.Query) // the result matters most when the cluster has failed
	t, err := s.tasks.get(taskPath(r))
	if p.Title, p.Detail = t.Title, t; err == nil && t.Ended.IsZero() {
		p.Every = 1
	}
	s.render(w, p, "task", err)
}
