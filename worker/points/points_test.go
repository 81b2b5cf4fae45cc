package points

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/engine/image"
	"drover/internal/crypto/pki"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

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
	resume := b.pauses.begin(t)
	before := b.taken
	b.fail = errors.New("the tree has a cramp")
	resume()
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

func TestAPointThatFailsIsTakenAgainSoon(t *testing.T) {
	b := newBed(t, "beta")
	b.fail = errors.New("the tree has a cramp")
	b.protect(time.Hour, nil, "beta")
	b.until("beta has a point", func() bool { return len(b.store("beta").Points("db")) > 0 })
}

func TestANewHostGetsAPointAtOnce(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	for _, host := range []string{"beta", "gamma"} {
		b.protect(time.Hour, nil, host)
		b.until(host+" has a point", func() bool { return len(b.store(host).Points("db")) > 0 })
	}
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
	if entries, _ := filepath.Glob(filepath.Join(b.store("beta").dir, "db", "*")); len(entries) > 6 {
		t.Errorf("there are %v", entries)
	}
}

func TestWhatAPointsFileSays(t *testing.T) {
	for text, usable := range map[string]bool{
		`{"format":1,"workload":"db","epoch":3,"source":"alpha","time":"2026-03-10T12:00:00Z","bytes":4096}`: true,
		`{"format":2,"workload":"db","epoch":3,"time":"2026-03-10T12:00:00Z"}`:                               false,
		`{"format":1,"workl`: false,
	} {
		dir := t.TempDir()
		if err := errors.Join(os.MkdirAll(filepath.Join(dir, "db", "b"), 0o700), os.WriteFile(filepath.Join(dir, "db", "b", stateFile), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		s, err := OpenStore(dir, slog.New(slog.NewTextHandler(t.Output(), nil)))
		if err != nil {
			t.Fatal(err)
		}
		if all := s.Points("db"); len(all) != 1 || (all[0].Damage == "") != usable || usable && all[0].Epoch != 3 || all[0].Dir != filepath.Join(dir, "db", "b") {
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
		if _, err := offerTo(t.Context(), "beta", here, o); err == nil || errors.Is(err, ErrNeedsAll) {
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
		return b.cfg.Dial(ctx, to, sent)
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
