package coordinator

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// logReader follows redis' output as an operator's command does.
type logReader struct {
	mu     sync.Mutex
	output bytes.Buffer
	notes  []string // each with how much output there was before it
	ended  chan struct{}
	err    error
}

// follow begins to follow the output of redis, which writes a line each few milliseconds from now on. Both end with the test's bubble at the latest.
func (c *cluster) follow(ctx context.Context, pieces bool) *logReader {
	c.t.Helper()
	r := &logReader{ended: make(chan struct{})}
	got := &workerapi.PieceReader{Got: func(p workerapi.Piece) error {
		if p.Stream != "" {
			_, err := r.Write(p.Data)
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.notes = append(r.notes, fmt.Sprintf("%d: %s", r.output.Len()/8, p.Data))
		return nil
	}}
	from, opts := c.any(), workerapi.LogOptions{Follow: true, Pieces: pieces}
	var writing sync.WaitGroup
	writing.Go(func() { c.world.write(ctx, "redis") })
	c.t.Cleanup(func() { writing.Wait(); <-r.ended })
	go func() {
		defer close(r.ended)
		if pieces {
			r.err = from.Logs(ctx, "redis", opts, got)
		} else {
			r.err = from.Logs(ctx, "redis", opts, r)
		}
	}()
	return r
}

func (r *logReader) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.Write(b)
}

func (r *logReader) lines() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.Len() / 8
}

// inOrder fails the test unless the lines from a number on are there, each once.
func (r *logReader) inOrder(t *testing.T, text string, from int) {
	t.Helper()
	for i, line := range strings.Split(strings.TrimSuffix(text, "\n"), "\n") {
		if want := fmt.Sprintf("%07d", from+i); line != want {
			t.Fatalf("line %d is %q, want %q", i, line, want)
		}
	}
}

// upToNow waits until r has what redis has written by now on a host.
func (c *cluster) upToNow(r *logReader, h *fakeWorker) {
	c.t.Helper()
	now := h.written("redis")
	if now < 10 {
		c.t.Fatalf("%s has written %d lines", h.name, now)
	}
	c.waitFor("the follower has what "+h.name+" has written", func() bool { return r.lines() >= now })
}

func TestWhoFollowsOutputGoesAlongWithTheWorkload(t *testing.T) {
	for what, pieces := range map[string]bool{"by pieces": true, "as plain text": false} {
		t.Run(what, func(t *testing.T) {
			inBubble(t, 3, func(t *testing.T, c *cluster) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				alpha, beta := c.addHost("alpha"), c.addHost("beta")
				c.run("redis", "alpha")
				r := c.follow(ctx, pieces)
				for range 2 {
					for _, to := range []*fakeWorker{beta, alpha} {
						if m := c.finish(c.migrate("redis", to.name, workerapi.MoveOptions{}).ID); m.Phase != migration.Done {
							t.Fatalf("the move to %s ended %s", to.name, m.Phase)
						}
						c.upToNow(r, to)
					}
				}
				must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
				<-r.ended
				if r.err != nil || len(r.notes) > 0 {
					t.Errorf("it ended with %v and the notes %q", r.err, r.notes)
				}
				r.inOrder(t, r.output.String(), 1)
				if r.lines() != alpha.written("redis") {
					t.Errorf("%d lines were seen of %d", r.lines(), alpha.written("redis"))
				}
			})
		})
	}
}

func TestWhoFollowsOutputGoesBackWithAWorkloadThatIsTakenBack(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		c.run("redis", "alpha")
		r := c.follow(ctx, true)
		id := c.migrate("redis", "beta", workerapi.MoveOptions{}).ID
		c.reaches(id, migration.Released)
		frozen := alpha.written("redis")
		c.waitFor("the output comes from beta", func() bool { return r.lines() > frozen+10 })
		beta.die("redis", 4)
		if m := c.finish(id); m.Verdict != migration.Reclaim {
			t.Fatalf("it ended %s", m.Phase)
		}
		c.waitFor("a note", func() bool { r.mu.Lock(); defer r.mu.Unlock(); return len(r.notes) > 0 })
		seen := 0
		if _, err := fmt.Sscanf(r.notes[0], "%d: redis was taken back from beta", &seen); err != nil {
			t.Fatalf("the notes are %q", r.notes)
		}
		c.waitFor("the output comes from alpha", func() bool { return r.lines() > seen+10 })
		cancel()
		<-r.ended
		r.inOrder(t, r.output.String()[:8*seen], 1)
		r.inOrder(t, r.output.String()[8*seen:], frozen+1)
	})
}

func TestWhoFollowsOutputHearsThatItsHostIsSilentAndThatTheWorkloadWasRecovered(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		alpha, _ := c.protected()
		r, older := c.follow(ctx, true), c.follow(ctx, false)
		time.Sleep(2 * time.Minute) //nolint:forbidigo // for a point, in a bubble's time
		c.burns(alpha)
		<-older.ended
		wantKind(t, "a command that hears no notes", older.err, errs.Unavailable)
		c.waitFor("a note", func() bool { r.mu.Lock(); defer r.mu.Unlock(); return len(r.notes) > 0 })
		seen := r.lines()
		must(c.recover(off))(t)
		c.waitFor("the output comes from beta", func() bool { return r.lines() > seen+10 })
		if len(r.notes) != 2 || !strings.Contains(r.notes[0], "no output of redis comes from alpha") || !strings.Contains(r.notes[1], "redis was recovered on beta") {
			t.Errorf("the notes are %q", r.notes)
		}
	})
}

func TestWhoFollowsOutputHearsThatAnOlderCopyWasContinued(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		c.run("redis", "alpha")
		r := c.follow(ctx, true)
		c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{SourceFinalState: migration.Stopped}).ID)
		c.upToNow(r, beta)
		c.burns(beta)
		must(c.any().Continue(t.Context(), "redis", api.ContinueOptions{Host: "alpha", Off: "beta", Force: true}))(t)
		c.waitFor("a note says so", func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return strings.Contains(strings.Join(r.notes, "\n"), "redis was started on alpha, and no longer runs on beta")
		})
		seen := r.lines()
		c.waitFor("the output comes from alpha", func() bool { return r.lines() > seen+10 && alpha.written("redis") > 0 })
	})
}

func TestWhatCannotBeFollowedIsSaidAtOnce(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.run("redis", "alpha")
		follow := workerapi.LogOptions{Follow: true, Pieces: true}
		wantKind(t, "no such workload", c.any().Logs(t.Context(), "mysql", follow, &workerapi.PieceReader{}), errs.NotFound)
		alpha.trees["redis"].state = workload.Exited
		c.world.halt("redis", "alpha")
		r := c.follow(t.Context(), true)
		<-r.ended
		if r.err != nil {
			t.Errorf("a workload that has ended: %v", r.err)
		}
		c.burns(alpha)
		began := time.Now()
		wantKind(t, "its host is off", c.any().Logs(t.Context(), "redis", follow, &workerapi.PieceReader{}), errs.Unavailable)
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("that took %s to say", took)
		}
	})
}
