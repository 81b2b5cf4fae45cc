package points

import (
	"context"
	"io"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"drover/worker/barrier"
)

// stepped is a Taker on a host whose clock is set back.
type stepped struct {
	Taker
	back, taken *atomic.Int64
}

func (s stepped) Take(ctx context.Context, out io.Writer, with *barrier.Party) (Taken, error) {
	taken, err := s.Taker.Take(ctx, out, with)
	taken.Time = taken.Time.Add(-time.Duration(s.back.Load())).Round(0)
	s.taken.Add(1)
	return taken, err
}

// powerCut opens a host's store anew, as a power cut leaves it.
func (b *bed) powerCut(host string) *Store {
	b.t.Helper()
	b.idle(host)
	s, disk := b.store(host), filepath.Join(b.t.TempDir(), host)
	if out, err := exec.Command("cp", "-a", s.dir, disk).CombinedOutput(); err != nil {
		b.t.Fatalf("%v: %s", err, out)
	}
	b.open(host, disk, s.log)
	return b.store(host)
}

func TestPointsAfterAStepOfTheClockOutliveAPowerCut(t *testing.T) {
	b := newBed(t, "beta")
	var back, taken atomic.Int64
	taker := b.cfg.Taker
	b.cfg.Taker = func(ctx context.Context, name string) (Taker, error) {
		inner, err := taker(ctx, name)
		return stepped{inner, &back, &taken}, err
	}
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	before := b.next()
	back.Store(int64(time.Hour))
	n := taken.Load()
	b.until("three more points", func() bool { return taken.Load() >= n+3 })
	b.unprotect()
	newest := b.store("beta").Points("db")[0]
	want := b.read(newest)
	if !newest.Time.Before(before) {
		t.Errorf("the newest is %+v, from before the step", newest)
	}
	if got := b.read(b.powerCut("beta").Points("db")[0]); got != want {
		t.Errorf("the newest is %q, and was %q", got, want)
	}
}

func TestNumbersRiseAcrossWorkersAndWithoutTheirFile(t *testing.T) {
	path, last := filepath.Join(t.TempDir(), "number"), uint64(0)
	for range 3 {
		n := Numbers{Path: path}
		for range 2 {
			next, err := n.next(0)
			if err != nil || next <= last {
				t.Fatalf("%d follows %d: %v", next, last, err)
			}
			last = next
		}
	}
	n := Numbers{Path: filepath.Join(path, "not a directory")}
	if next, err := n.next(last); next <= last || err == nil {
		t.Errorf("%d follows the stored %d: %v", next, last, err)
	}
}
