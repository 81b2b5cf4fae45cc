package points

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/engine/image"
	"drover/internal/atrest"
	"drover/internal/pki"
	"drover/internal/retention"
	workerapi "drover/worker/api"
	"drover/worker/mirror"
)

// model is a tree with one page of memory, one file and one image, which all say how many points were taken.
type model struct {
	t      *testing.T
	dir    string // its volume
	files  *mirror.Source
	memory *Memory
	images []string
	n      *int
	fail   *error // ends the next point half way
}

func (m *model) Take(ctx context.Context, out io.Writer, with *Party) (Taken, error) {
	*m.n++
	for with.Ready(ctx) {
	}
	with.Still()
	now := with.Instant(ctx, time.Now())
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
	volume := mirror.Volume{Number: 0, Dir: dir, Skip: func(string) bool { return false }}
	look := mirror.Look{Writers: mirror.FindWriters(mirror.Running, nil, func() []int { return nil })}
	if _, err := m.files.Pass(ctx, []mirror.Volume{volume}, look, out); err != nil {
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
	m.images, err = SendImages(out, images, m.images)
	return Taken{Time: now, Pause: time.Millisecond}, err
}

func (m *model) Close() {}

// bed is a guard with a protected model, and hosts that keep its points.
type bed struct {
	t      *testing.T
	guard  *Guard
	mu     sync.Mutex
	stores map[string]*Store
	fail   error
	taken  int
	begun  int // takers
	key    atrest.Secret
	// serving are the stores' ends of connections.
	serving sync.WaitGroup
}

func newBed(t *testing.T, hosts ...string) *bed {
	b := &bed{t: t, stores: map[string]*Store{}, key: atrest.NewSecret()}
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	for _, h := range hosts {
		b.open(h, filepath.Join(t.TempDir(), h), log)
	}
	volume := t.TempDir()
	b.guard = NewGuard(GuardConfig{
		Host: "alpha", Log: log,
		Taker: func(context.Context, string) (Taker, error) {
			b.begun++
			return &model{t: t, dir: volume, files: mirror.NewSource(), memory: NewMemory(), n: &b.taken, fail: &b.fail}, nil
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
	})
	t.Cleanup(func() { b.guard.Close(); b.serving.Wait() })
	return b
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
	tick, end := time.NewTicker(time.Millisecond), time.After(20*time.Second)
	defer tick.Stop()
	for !f() {
		select {
		case <-tick.C:
		case <-end:
			b.t.Fatalf("never: %s; it says %+v", what, b.guard.Status("db"))
		}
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
	b.guard.mu.Lock()
	w := b.guard.all["db"]
	b.guard.mu.Unlock()
	if w != nil {
		w.hands.Lock()
		defer w.hands.Unlock()
	}
	for host := range b.stores {
		b.idle(host)
	}
	f()
}

// unprotect ends the taking of points without cutting one short.
func (b *bed) unprotect() {
	b.t.Helper()
	b.between(func() {
		b.guard.mu.Lock()
		defer b.guard.mu.Unlock()
		if w := b.guard.all["db"]; w != nil {
			w.rests = time.Now().Add(time.Hour)
		}
	})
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
		return !k.copier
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

func TestPointsFollowEachOther(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	b.protect(100*time.Millisecond, nil, "beta", "gamma")
	for range 5 {
		b.next()
	}
	b.unprotect()
	for _, host := range []string{"beta", "gamma"} {
		s := b.store(host)
		b.settle(host)
		all := s.Points("db")
		if len(all) != 1 || all[0].Epoch != 3 || all[0].Source != "alpha" || all[0].Bytes == 0 {
			t.Fatalf("%s has %+v", host, all)
		}
		if said := b.readDir(all[0].Dir); said != fmt.Sprint("point ", b.taken) {
			t.Errorf("%s has %s, and %d were taken", host, said, b.taken)
		}
		again, err := OpenStore(s.dir, s.log)
		if err != nil {
			t.Fatal(err)
		}
		if now := again.Summary(); len(now) != 1 || !now[0].Newest.Equal(all[0].Time) || now[0].Count != 1 {
			t.Errorf("after a restart %s says %+v", host, now)
		}
		if err := again.Drop(t.Context(), "db"); err != nil || again.Points("db") != nil {
			t.Errorf("dropped, there are %v, %v", again.Points("db"), err)
		}
		again.Close()
		if left, err := os.ReadDir(s.dir); err != nil || len(left) > 0 {
			t.Errorf("dropped, %v is left, %v", left, err)
		}
	}
}

func TestAPointThatIsCutShortLeavesTheOneBefore(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.guard.all["db"].hands.Lock()
	before := b.taken
	b.fail = errors.New("the tree has a cramp")
	b.guard.all["db"].hands.Unlock()
	b.until("a failure", func() bool { return strings.Contains(b.guard.Status("db").Late, "cramp") })
	all := b.store("beta").Points("db")
	if len(all) == 0 || b.read(all[0]) != fmt.Sprint("point ", before) {
		t.Errorf("after a failure there are %+v, wanted point %d", all, before)
	}
	b.next()
	if now := b.guard.Status("db"); now.Late != "" {
		t.Errorf("after the next point it says %+v", now)
	}
}

func TestAHostThatHasLostItsPointsGetsAll(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	b.protect(100*time.Millisecond, nil, "beta", "gamma")
	b.next()
	b.open("gamma", filepath.Join(t.TempDir(), "anew"), b.store("beta").log)
	b.next()
	b.next()
	b.unprotect()
	b.read(b.store("gamma").Points("db")[0])
	b.read(b.store("beta").Points("db")[0])
}

func TestAHostThatTakesNoPointsKeepsThemFromNoOther(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	if err := os.WriteFile(filepath.Join(b.store("gamma").dir, "db"), nil, 0o600); err != nil { // where its directory should be
		t.Fatal(err)
	}
	b.protect(100*time.Millisecond, nil, "gamma", "beta")
	first := b.next()
	b.next()
	if said := b.guard.Status("db"); !strings.Contains(said.Late, "gamma") {
		t.Errorf("it says %+v", said)
	}
	if p := b.store("beta").Points("db")[0]; p.Time.Before(first) {
		t.Errorf("beta has %+v", p)
	}
}

func TestAPointInUseStaysAsItIs(t *testing.T) {
	b := newBed(t, "beta")
	s := b.store("beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	var dir string
	var release func()
	var err error
	if b.between(func() { dir, release, err = s.Use(s.Points("db")[0].Dir, b.key) }); err != nil {
		t.Fatal(err)
	}
	said := b.readDir(dir)
	for range 3 { // others come meanwhile
		b.next()
	}
	if now := b.readDir(dir); now != said {
		t.Errorf("while it was used %q became %q", said, now)
	}
	release()
	b.quiet("beta")
	if now := b.read(s.Points("db")[0]); now != fmt.Sprint("point ", b.taken) || b.begun != 1 {
		t.Errorf("after %d points, begun %d times, the newest is %q", b.taken, b.begun, now)
	}
	if _, _, err := s.Use(filepath.Join(s.dir, "db", "older-1"), nil); err == nil {
		t.Error("a point that is not there can be used")
	}
}

func TestOlderPointsAreKeptByTheRule(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, retention.Rule{{Count: 2, For: time.Second}}, "beta")
	b.until("three points", func() bool { return len(b.store("beta").Points("db")) == 3 })
	b.unprotect()
	b.settle("beta")
	all := b.store("beta").Points("db")
	var said []string
	for _, p := range all {
		said = append(said, b.read(p))
	}
	if slices.Sort(said); len(said) < 2 || len(said) > 3 || len(slices.Compact(slices.Clone(said))) != len(said) {
		t.Errorf("kept are %+v", said)
	}
	if entries, _ := filepath.Glob(filepath.Join(b.store("beta").dir, "db", "*")); len(entries) > 5 {
		t.Errorf("there are %v", entries)
	}
}

func TestWhatAPointsFileSays(t *testing.T) {
	for text, want := range map[string]int{
		`{"format":1,"workload":"db","epoch":3,"source":"alpha","time":"2026-03-10T12:00:00Z","bytes":4096}`: 1,
		`{"format":2,"workload":"db","epoch":3,"time":"2026-03-10T12:00:00Z"}`:                               0,
		`{"format":1,"workl`: 0,
	} {
		dir := t.TempDir()
		if err := errors.Join(os.MkdirAll(filepath.Join(dir, "db", "b"), 0o700), os.WriteFile(filepath.Join(dir, "db", "b", stateFile), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		s, err := OpenStore(dir, slog.New(slog.NewTextHandler(t.Output(), nil)))
		if err != nil {
			t.Fatal(err)
		}
		if all := s.Points("db"); len(all) != want || want == 1 && (all[0].Epoch != 3 || all[0].Dir != filepath.Join(dir, "db", "b")) {
			t.Errorf("%s: there are %+v", text, all)
		}
		s.Close()
	}
}

func TestOnlyWhatTheCertificateAllowsIsKept(t *testing.T) {
	b := newBed(t, "beta")
	good := pki.Transfer{Migration: "db", Epoch: 3, Source: "alpha", Target: "beta", Direction: pki.Points}
	for what, change := range map[string]func(*pki.Transfer, *offer){
		"another workload": func(_ *pki.Transfer, o *offer) { o.Workload = "web" },
		"no name":          func(_ *pki.Transfer, o *offer) { o.Workload = "../db" },
		"an older epoch":   func(_ *pki.Transfer, o *offer) { o.Epoch = 2 },
		"another source":   func(_ *pki.Transfer, o *offer) { o.Source = "gamma" },
		"a migration's":    func(t *pki.Transfer, _ *offer) { t.Direction = pki.Pages },
		"a moved one's":    func(t *pki.Transfer, _ *offer) { t.Direction = pki.MovedPoints },
		"a moved one, by the permit for new ones": func(_ *pki.Transfer, o *offer) {
			o.Moved = &state{plainFormat, workerapi.Point{Workload: "db", Epoch: 3, Time: time.Now()}}
		},
		"a moved one of a later epoch": func(t *pki.Transfer, o *offer) {
			t.Direction = pki.MovedPoints
			o.Moved = &state{plainFormat, workerapi.Point{Workload: "db", Epoch: 4, Time: time.Now()}}
		},
	} {
		sent, o := good, offer{Workload: "db", Epoch: 3, Source: "alpha"}
		change(&sent, &o)
		here, there := net.Pipe()
		served := make(chan error, 1)
		go func() { served <- b.store("beta").Receive(t.Context(), sent, there); there.Close() }()
		if _, err := offerTo(t.Context(), "beta", here, o); err == nil || errors.Is(err, errAll) {
			t.Errorf("%s: %v", what, err)
		}
		if err := <-served; err == nil {
			t.Errorf("%s was served", what)
		}
		here.Close()
	}
	if left, err := os.ReadDir(b.store("beta").dir); err != nil || len(left) > 0 {
		t.Errorf("%v was made, %v", left, err)
	}
}

func TestMemoryIsSentWhenItDiffers(t *testing.T) {
	m, out := NewMemory(), new(strings.Builder)
	s := image.Space{Kind: image.Process, ID: 1}
	page := func(b byte) []byte { return []byte(strings.Repeat(string(b), image.PageSize)) }
	sent := func(addr uint64, data []byte) int {
		out.Reset()
		if err := errors.Join(m.Begin(out), m.Put(s, addr, data), m.End()); err != nil {
			t.Fatal(err)
		}
		return out.Len() / image.PageSize
	}
	if n := sent(part, append(page('a'), page('b')...)); n != 2 {
		t.Errorf("of two new pages %d are sent", n)
	}
	if n := sent(part, append(page('a'), page('c')...)); n != 1 {
		t.Errorf("of one changed page %d are sent", n)
	}
	if n := sent(part, append(page('a'), page(0)...)); n != 0 {
		t.Errorf("of a page of zeros %d are sent", n)
	}
	if n := sent(part, append(page('a'), page('c')...)); n != 1 {
		t.Errorf("of a page that was zeros %d are sent", n)
	}
	out.Reset()
	if err := errors.Join(m.Begin(out), m.Trim(map[image.Space][]image.Entry{s: {{Addr: 5 * part, Pages: 1}}}), m.End()); err != nil || len(m.parts) > 0 {
		t.Errorf("trimmed, it knows %v, %v", m.parts, err)
	}
}

func TestPointsMoveToAnotherHost(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	b.protect(100*time.Millisecond, retention.Rule{{For: time.Hour}}, "beta")
	for range 3 {
		b.next()
	}
	before := b.quiet("beta").Points("db")
	to := workerapi.PointHost{Peer: workerapi.Peer{Host: "gamma"}}
	calls := 0
	move := MoveConfig{Host: "beta", Epoch: 4, To: to, Dial: func(ctx context.Context, to workerapi.PointHost, sent pki.Transfer) (net.Conn, error) {
		if calls++; calls == 2 {
			return nil, errors.New("the link is cut")
		}
		return b.guard.cfg.Dial(ctx, to, sent)
	}}
	if err := b.store("beta").Move(t.Context(), "db", move); err == nil || !strings.Contains(err.Error(), "the link is cut") {
		t.Errorf("the first time: %v", err)
	}
	if now := b.store("beta").Points("db"); len(now) != len(before) {
		t.Errorf("beta had %d points, and has %d before gamma has all", len(before), len(now))
	}
	if err := b.store("beta").Move(t.Context(), "db", move); err != nil {
		t.Fatal(err)
	}
	if left := b.store("beta").Points("db"); len(left) > 0 {
		t.Errorf("beta still has %+v", left)
	}
	b.open("gamma", b.store("gamma").dir, b.store("gamma").log)
	after := b.store("gamma").Points("db")
	if len(after) != len(before) || len(after) < 3 {
		t.Fatalf("%d points moved, %d came", len(before), len(after))
	}
	for i, p := range after {
		if !p.Time.Equal(before[i].Time) || p.Source != "alpha" || p.Epoch != 3 {
			t.Errorf("%+v came, %+v was sent", p, before[i])
		}
		b.read(p)
	}
}
