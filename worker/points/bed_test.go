package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drover/engine/image"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/model/retention"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/files/mirror"
)

// model is a tree with one page of memory, one file and one image, which all say how many points were taken.
type model struct {
	t      *testing.T
	dir    string // its volume
	about  string // as mirror.Volume has it
	files  *mirror.Source
	memory *Memory
	images []string
	n      *int
	fail   *error // ends the next point half way
	closed *atomic.Int32
}

func (m *model) Take(ctx context.Context, out io.Writer, with *barrier.Party) (Taken, error) {
	*m.n++
	for with.Ready(ctx) {
	}
	now := time.Now()
	if with != nil {
		var err error
		if now, err = freezeWith(ctx, with); err != nil {
			return Taken{}, err
		}
	}
	word := []byte(fmt.Sprint("point ", *m.n))
	page := make([]byte, 3*image.PageSize)
	copy(page[image.PageSize:], word)
	if err := os.WriteFile(filepath.Join(m.dir, "file"), word, 0o640); err != nil {
		return Taken{}, err
	}
	dir, err := os.Open(m.dir)
	if err != nil {
		return Taken{}, err
	}
	defer dir.Close()
	volume := mirror.Volume{Number: 0, Dir: dir, About: m.about, Skip: func(string) bool { return false }}
	options := mirror.PassOptions{Writers: mirror.FindWriters(mirror.Running, nil, func() []int { return nil })}
	if _, err := m.files.Pass(ctx, []mirror.Volume{volume}, options, out); err != nil {
		return Taken{}, err
	}
	if *m.fail != nil {
		err := *m.fail
		*m.fail = nil
		return Taken{}, err
	}
	space := image.Space{Kind: image.Process, ID: 7}
	err = errors.Join(m.memory.Begin(out), m.memory.Put(space, 3*part-image.PageSize, page), m.memory.End())
	if err != nil {
		return Taken{}, err
	}
	images := m.t.TempDir()
	if err := os.WriteFile(filepath.Join(images, "core.img"), word, 0o600); err != nil {
		return Taken{}, err
	}
	m.images, err = sendImages(out, images, m.images, sendFile)
	return Taken{Time: now, Pause: time.Millisecond}, err
}

func (m *model) Close() { m.closed.Add(1) }

// freezeWith passes the barriers of one attempt, and returns the instant of the point.
func freezeWith(ctx context.Context, with *barrier.Party) (time.Time, error) {
	if err := cmp.Or(with.Poised(ctx), with.Frozen(ctx, time.Now()), with.Dumped(ctx)); err != nil {
		return time.Time{}, err
	}
	return with.Copied(ctx)
}

// bed is a guard with a protected model, and hosts that keep its points.
type bed struct {
	t      *testing.T
	guard  Schedule
	cfg    ScheduleConfig // the guard uses its present functions
	pauses pauses
	mu     sync.Mutex
	stores map[string]*Store
	fail   error
	taken  int
	begun  int          // takers
	closed atomic.Int32 // takers
	key    keyring.Secret
	volume string // the model's
	about  string
	// serving are the stores' ends of connections.
	serving sync.WaitGroup
}

func newBed(t *testing.T, hosts ...string) *bed {
	b := &bed{t: t, stores: map[string]*Store{}, key: keyring.NewSecret()}
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	for _, h := range hosts {
		b.open(h, filepath.Join(t.TempDir(), h), log)
	}
	b.volume = t.TempDir()
	b.cfg = ScheduleConfig{
		Log: log,
		Taker: func(context.Context, string) (Taker, error) {
			b.begun++
			return &model{t: t, dir: b.volume, about: b.about, files: mirror.NewSource(), memory: NewMemory(), n: &b.taken, fail: &b.fail, closed: &b.closed}, nil
		},
		Dial: func(ctx context.Context, to workerapi.PointHost, sent pki.Transfer) (net.Conn, error) {
			here, there := net.Pipe()
			b.serving.Go(func() {
				defer there.Close()
				if err := b.store(to.Host).Receive(context.WithoutCancel(ctx), sent, there); err != nil {
					log.Info("a point was not kept", "error", err)
				}
			})
			return here, nil
		},
	}
	b.startGuard()
	t.Cleanup(func() { b.guard.Close(); b.serving.Wait() })
	return b
}

// startGuard gives the bed a guard without orders, as a worker has after its start.
func (b *bed) startGuard() {
	if b.guard != nil {
		b.guard.Close()
	}
	b.guard = NewSchedule(ScheduleConfig{
		Log:   b.cfg.Log,
		Taker: func(ctx context.Context, name string) (Taker, error) { return b.cfg.Taker(ctx, name) },
		Dial: func(ctx context.Context, to workerapi.PointHost, sent pki.Transfer) (net.Conn, error) {
			return b.pauses.dial(func() (net.Conn, error) { return b.cfg.Dial(ctx, to, sent) })
		},
	})
}

func (b *bed) open(host, dir string, log *slog.Logger) {
	s, err := OpenStore(dir, log)
	if err != nil {
		b.t.Fatal(err)
	}
	b.mu.Lock()
	b.stores[host] = s
	b.mu.Unlock()
	b.t.Cleanup(s.Close)
}

func (b *bed) store(host string) *Store {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stores[host]
}

func (b *bed) protect(every time.Duration, keep retention.Rule, hosts ...string) {
	b.t.Helper()
	p := workerapi.Protection{Epoch: 3, Every: every, Keep: keep, Key: b.key}
	for _, h := range hosts {
		p.To = append(p.To, workerapi.PointHost{Peer: workerapi.Peer{Host: h}})
	}
	if err := b.guard.Protect("db", p); err != nil {
		b.t.Fatal(err)
	}
}

// until waits for a condition.
func (b *bed) until(what string, f func() bool) {
	b.t.Helper()
	if !testwait.Holds(f) {
		b.t.Fatalf("never: %s; it says %+v\n%s", what, b.guard.Status("db"), testwait.Goroutines())
	}
}

// next waits until a point that is taken from now on is whole everywhere, and returns its instant.
func (b *bed) next() time.Time {
	b.t.Helper()
	now := time.Now()
	b.until("a new point", func() bool { return b.guard.Status("db").Newest.After(now) })
	return b.guard.Status("db").Newest
}

// between calls f between two points, when all hosts are idle.
func (b *bed) between(f func()) {
	b.t.Helper()
	defer b.pauses.begin(b.t)()
	for host := range b.stores {
		b.idle(host)
	}
	f()
}

// unprotect ends the taking of points without cutting one short.
func (b *bed) unprotect() {
	b.t.Helper()
	b.between(func() { b.pauses.refuses.Store(true) })
	defer b.pauses.refuses.Store(false)
	if err := b.guard.Unprotect(b.t.Context(), "db"); err != nil {
		b.t.Fatal(err)
	}
}

// settle waits until a host has done what it does after a point, and closes its store.
func (b *bed) settle(host string) {
	b.t.Helper()
	b.idle(host)
	b.store(host).Close()
}

// idle waits until a host has done what it does after a point.
func (b *bed) idle(host string) {
	b.t.Helper()
	s := b.store(host)
	k := s.of("db")
	done, err := k.take(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	defer done()
	b.until("the second copy has followed", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return !k.follower.running
	})
}

// read returns what all parts of a point say, which must be the same.
func (b *bed) read(p workerapi.Point) string {
	b.t.Helper()
	for _, s := range b.stores {
		if strings.HasPrefix(p.Dir, s.dir+"/") {
			dir, release, err := s.Use(p.Dir, b.key)
			if err != nil {
				b.t.Fatal(err)
			}
			defer release()
			return b.readDir(dir)
		}
	}
	return b.readDir(p.Dir)
}

func (b *bed) readDir(dir string) string {
	b.t.Helper()
	page := make([]byte, image.PageSize)
	key, err := KeyFor(dir, b.key)
	if err != nil {
		b.t.Fatal(err)
	}
	r, err := openMemory(Kept{Dir: dir, Key: key, Parts: []Part{{Kind: image.Process, ID: 7, Number: 2, Place: 0}, {Kind: image.Process, ID: 7, Number: 3, Place: 1}}})
	if err != nil {
		b.t.Fatal(err)
	}
	defer r.close()
	if err := r.read(image.Space{Kind: image.Process, ID: 7}, 3*part, page); err != nil {
		b.t.Fatal(err)
	}
	memory := strings.TrimRight(string(page), "\x00")
	for _, name := range []string{"files/volume-0/file", "core.img"} {
		has, err := content(filepath.Join(dir, name), key)
		if err != nil || string(has) != memory {
			b.t.Errorf("%s says %q, the memory %q: %v", name, has, memory, err)
		}
	}
	return memory
}
