package kubelab

import (
	"context"
	_ "embed"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/internal/wait"
	"drover/testenv/host"
)

//go:embed database.yaml
var database string

const databaseIP = "10.96.0.54"

// Database returns the manifest of PostgreSQL as the StatefulSet and the Service db. Its pod db-0 has the label app=db, moves
// live, and has the ReadWriteOnce claim data-db-0 of a class. `kubectl exec db-0 -- psql` reaches it.
func Database(class string) string {
	return strings.NewReplacer("CLASS", class, "IMAGE", Image, "ADDRESS", databaseIP).Replace(database)
}

// Writer inserts numbered rows into the Database through its Service, and connects anew after each failure. It repeats a row
// that was not acknowledged.
type Writer struct {
	from    *host.Host
	started string // when the server started
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	written Written
}

// Written is what a Writer has seen.
type Written struct {
	Rows        int           // that were acknowledged
	Connections int           // that it has made
	LongestWait time.Duration // between two acknowledgements
}

const askStart = "select pg_postmaster_start_time()"

// StartWriter waits until the Database answers, empties the table numbers, and writes from a node until Stop or the end of ctx.
func StartWriter(ctx context.Context, from *host.Host) (_ *Writer, err error) {
	w := &Writer{from: from}
	if w.started, err = w.ask(ctx, "drop table if exists numbers; create table numbers (n int primary key); "+askStart); err != nil {
		return nil, err
	}
	ctx, w.cancel = context.WithCancel(ctx)
	w.running.Go(func() { w.run(ctx) })
	return w, nil
}

func (w *Writer) run(ctx context.Context) {
	var seen Written
	for last := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, 50*time.Millisecond) {
		conn, err := dialPostgres(ctx, w.from)
		if err != nil {
			continue
		}
		for seen.Connections++; wait.Sleep(ctx, 20*time.Millisecond); last = time.Now() {
			if _, err := conn.query(ctx, fmt.Sprintf("insert into numbers values (%d) on conflict do nothing", seen.Rows+1)); err != nil {
				break
			}
			seen.Rows, seen.LongestWait = seen.Rows+1, max(seen.LongestWait, time.Since(last))
			w.mu.Lock()
			w.written = seen
			w.mu.Unlock()
		}
		conn.Close()
	}
}

// Written returns what the writer has seen so far.
func (w *Writer) Written() Written {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written
}

// Stop ends the writing. It may be repeated.
func (w *Writer) Stop() {
	w.cancel()
	w.running.Wait()
}

// CheckRows waits until the running writer has one more row acknowledged. It fails if the database then lacks any such row.
func (w *Writer) CheckRows(ctx context.Context) error {
	until, cancel := context.WithTimeout(ctx, databasePatience)
	defer cancel()
	before := w.Written().Rows
	wait.Until(until, 20*time.Millisecond, func() bool { return w.Written().Rows > before })
	rows := w.Written().Rows
	if rows == before {
		return fmt.Errorf("the database takes no row after the first %d: %w", rows, until.Err())
	}
	got, err := w.ask(ctx, fmt.Sprint("select count(*) from numbers where n <= ", rows))
	if err == nil && got != strconv.Itoa(rows) {
		err = fmt.Errorf("the database has %s of %d acknowledged rows", got, rows)
	}
	return err
}

// Check is CheckRows that also fails if the server has started again since StartWriter.
func (w *Writer) Check(ctx context.Context) error {
	if err := w.CheckRows(ctx); err != nil {
		return err
	}
	got, err := w.ask(ctx, askStart)
	if err == nil && got != w.started {
		err = fmt.Errorf("the database started at %s, and again at %s", w.started, got)
	}
	return err
}

// ask repeats a query on new connections until it is answered.
func (w *Writer) ask(ctx context.Context, query string) (value string, err error) {
	ctx, cancel := context.WithTimeout(ctx, databasePatience)
	defer cancel()
	for {
		var conn *postgres
		if conn, err = dialPostgres(ctx, w.from); err == nil {
			value, err = conn.query(ctx, query)
			conn.Close()
		}
		if err == nil {
			return value, nil
		}
		if !wait.Sleep(ctx, 200*time.Millisecond) {
			return "", fmt.Errorf("ask the database %q: %w", query, err)
		}
	}
}
