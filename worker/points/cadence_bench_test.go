package points

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/engine/image"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
)

// writer is a tree with a GiB of memory that changes pages of it all the time, at random.
type writer struct {
	memory *Memory
	random *rand.Rand
	last   time.Time
}

const (
	writerPages = part / image.PageSize
	writerRate  = 5000 // pages a second
)

func (w *writer) Take(_ context.Context, out io.Writer, _ *barrier.Party) (Taken, error) {
	if err := w.memory.Begin(out); err != nil {
		return Taken{}, err
	}
	space, now := image.Space{Kind: image.Process, ID: 1}, time.Now()
	put := func(at, pages int) error {
		b := make([]byte, pages*image.PageSize)
		for i := 0; i < len(b); i += 8 * 5 { // about as compressible as values of a database
			b[i], b[i+1], b[i+2], b[i+3] = byte(w.random.Uint32()), byte(w.random.Uint32()), byte(w.random.Uint32()), byte(w.random.Uint32())
		}
		return w.memory.Put(space, uint64(at)*image.PageSize, b)
	}
	var err error
	if w.last.IsZero() {
		for at := 0; at < writerPages && err == nil; at += 256 {
			err = put(at, 256)
		}
	} else {
		changed := make([]bool, writerPages)
		for range int(now.Sub(w.last).Seconds() * writerRate) {
			changed[w.random.IntN(writerPages)] = true
		}
		for at, is := range changed {
			if is && err == nil {
				err = put(at, 1)
			}
		}
	}
	w.last = now
	return Taken{Time: now}, errors.Join(err, w.memory.End())
}

func (*writer) Close() {}

// BenchmarkCadence asks for a point each second of a tree with a GiB of memory that changes 5,000 pages a second, and counts those that it gets.
func BenchmarkCadence(b *testing.B) {
	log := slog.New(slog.NewTextHandler(b.Output(), nil))
	dir, err := os.MkdirTemp("/var/tmp", "drover-cadence-") // on a disk
	if err != nil {
		b.Fatal(err)
	}
	defer os.RemoveAll(dir)
	s, err := OpenStore(filepath.Join(dir, "points"), log)
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	g := NewSchedule(ScheduleConfig{
		Log: log,
		Taker: func(context.Context, string) (Taker, error) {
			return &writer{memory: NewMemory(), random: rand.New(rand.NewPCG(1, 2))}, nil
		},
		Dial: func(ctx context.Context, _ workerapi.PointHost, sent pki.Transfer) (net.Conn, error) {
			here, there := net.Pipe()
			go func() {
				defer there.Close()
				_ = s.Receive(context.WithoutCancel(ctx), sent, there)
			}()
			return here, nil
		},
	})
	defer g.Close()
	order := workerapi.Protection{Epoch: 1, Every: time.Second, Key: keyring.NewSecret(), To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}}
	if err := g.Protect("db", order); err != nil {
		b.Fatal(err)
	}
	newest := func() time.Time { return g.Status("db").Newest }
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	next := func(after time.Time) time.Time {
		for !newest().After(after) {
			<-tick.C
		}
		return newest()
	}
	last, now := time.Time{}, next(time.Time{})
	for now.Sub(last) > 2*time.Second { // the first ones take long
		last, now = now, next(now)
	}
	for b.Loop() {
		n, oldest := 0, time.Duration(0)
		for begun := time.Now(); time.Since(begun) < 20*time.Second; <-tick.C {
			oldest = max(oldest, time.Since(newest()))
			if at := newest(); at.After(now) {
				n, now = n+1, at
			}
		}
		b.ReportMetric(float64(n), "points/20s")
		b.ReportMetric(float64(oldest.Milliseconds()), "ms/oldest")
	}
}
