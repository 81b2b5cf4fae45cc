package service

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/keeper"
	"drover/worker/points"
	"drover/worker/protection"
)

// watching is a PointTracking by the wp tracker.
func watching(_ context.Context, _ string, t engine.Tree) (track.Tracker, error) {
	return track.NewWP(t, keeper.StartInjector, slog.New(slog.NewTextHandler(os.Stderr, nil))), nil
}

// failing is an engine that fails in the freeze of a dump, when the program's memory and files are being copied: by
// "moment" every other time, each time for the moment only; by "broken" the second time. By "full" it refuses lazy dumps
// from the second on, and by "full-once" only the first. By "locked" it puts all pages into the images, as for a program that
// has called mlockall.
type failing struct {
	engine.Engine
	how   string
	dumps int
}

func (f *failing) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	f.dumps++
	atFreeze, why := req.AtFreeze, error(nil)
	switch {
	case req.Lazy && (f.how == "full" && f.dumps > 1 || f.how == "full-once" && f.dumps == 1):
		return nil, engine.ErrNotLazy
	case f.how == "locked":
		req.Lazy, req.LazyShared = false, false
		return f.Engine.Dump(ctx, req)
	case f.how == "moment" && f.dumps%2 == 1:
		why = engine.ErrMoment
	case f.how == "broken" && f.dumps == 2:
		why = errors.New("broken for a test")
	default:
		return f.Engine.Dump(ctx, req)
	}
	req.AtFreeze = func(ctx context.Context) error {
		ctx, fail := context.WithCancel(ctx)
		fail()
		return errors.Join(atFreeze(ctx), why)
	}
	return f.Engine.Dump(ctx, req)
}

// dieInPoint takes a point as far as the hold of the tree, and kills this worker.
func (h *Host) dieInPoint(ctx context.Context, s step) error {
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := h.PointsOf(cancelled, s.Name); err == nil {
		return errors.New("a cancelled call of PointsOf has returned no error")
	}
	taken, err := h.PointsOf(ctx, s.Name)
	if err != nil {
		return err
	}
	t := taken.(*Taker)
	if err := t.Begin(ctx, io.Discard, func(context.Context) bool { return false }); err != nil {
		return err
	}
	dir, err := t.NewDir()
	if err != nil {
		return err
	}
	options, err := t.svc.dumpOptions(ctx, t.Record)
	if err != nil {
		return err
	}
	if _, _, err := t.Dump(ctx, t.Record, dir, options, false, func(time.Time) {}); err != nil {
		return err
	}
	return unix.Kill(os.Getpid(), unix.SIGKILL)
}

// takePoints takes points of a workload and keeps them in s.Dir. It says how each was taken.
func (h *Host) takePoints(ctx context.Context, s step) (all []workload.Points, newest workerapi.Point, err error) {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	store, err := points.OpenStore(s.Dir, log)
	if err != nil {
		return nil, newest, err
	}
	defer store.Close()
	guard := h.guardTo(store, log, s.Fails)
	defer guard.Close()
	order := workerapi.Protection{Epoch: s.Epoch, Every: s.Grace, To: toBeta, Key: s.Key}
	if err := guard.Protect(s.Name, order); err != nil {
		return nil, newest, err
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for last := (time.Time{}); len(all) < s.Count; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return all, newest, errors.Join(ctx.Err(), errors.New(guard.Status(s.Name).Late))
		}
		if now := guard.Status(s.Name); now.Newest.After(last) {
			all, last = append(all, *now), now.Newest
		}
	}
	if err := guard.Unprotect(ctx, s.Name); err != nil {
		return all, newest, err
	}
	newest, err = whole(store, store.Points(s.Name)[0], s.Key)
	return all, newest, err
}

// whole has a store put a point together, and returns it with the directory that it is in.
func whole(store *points.Store, p workerapi.Point, key keyring.Secret) (workerapi.Point, error) {
	dir, release, err := store.Use(p.Dir, key)
	if err != nil {
		return p, err
	}
	release()
	p.Dir = dir
	return p, nil
}

var toBeta = []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}

// guardTo makes a guard whose points a store keeps, whatever host they are for. fails says how the engine fails at the first, if it is to.
func (h *Host) guardTo(store *points.Store, log *slog.Logger, fails string) *protection.Guard {
	return protection.NewGuard(protection.GuardConfig{
		Host: "alpha", Log: log,
		Taker: func(ctx context.Context, name string) (points.Taker, error) {
			taken, err := h.PointsOf(ctx, name)
			if t, ok := taken.(*Taker); ok && fails != "" {
				t.Capture.Engine = &failing{Engine: t.Engine, how: fails}
			}
			return taken, err
		},
		Dial: func(ctx context.Context, _ workerapi.PointHost, sent pki.Transfer) (net.Conn, error) {
			here, there := net.Pipe()
			go func() {
				defer there.Close()
				if err := store.Receive(context.WithoutCancel(ctx), sent, there); err != nil {
					log.Warn("a point was not kept", "error", err)
				}
			}()
			return here, nil
		},
	})
}

func TestATreeGoesOnFromARestorePoint(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	alpha.do(step{Do: "start", Spec: counterSpec("counter"), Epoch: 1})
	alpha.waitCount("counter")
	took := alpha.do(step{Do: "points", Name: "counter", Epoch: 1, Dir: "/root/points", Count: 5, Grace: 300 * time.Millisecond})
	for _, p := range took.Points {
		t.Logf("a pause of %s, %d bytes sent", p.Pause, p.Sent)
	}
	alpha.waitCount("counter")
	alpha.do(step{Do: "stop", Name: "counter", Signal: 9})
	alpha.do(step{Do: "restore", Name: "counter", Dir: took.Point.Dir, Epoch: 1})
	alpha.waitCount("counter")
	inSequence(t, alpha.do(step{Do: "logs", Name: "counter"}).Logs)
	aside := alpha.do(step{Do: "set-aside"}).Aside
	if len(aside) != 2 {
		t.Errorf("of what was there after the point, this was kept: %v", aside)
	}
	alpha.sh("rm -rf /root/points " + strings.Join(aside, " "))
	alpha.do(step{Do: "rm", Name: "counter", Force: true})
	nothingLeft(t, bed, before)
}

// A file on the tree's own tmpfs that has lost the name by which it is open, and has another, is in its points.
func TestAPointHasFilesThatHaveLostTheirName(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{
		Name: "open", Kind: workload.Run, Volumes: []workload.Volume{{Host: "/srv/open", Inside: "/data"}},
		Command: []string{"sh", "-c", `for dir in /dev/shm /data; do
			echo kept > $dir/gone; ln $dir/gone $dir/other; done
			exec 4</dev/shm/gone 5</data/gone; rm /dev/shm/gone /data/gone; echo ready > /data/ready
			while [ ! -e /data/go ]; do sleep .1; done; cat <&4 > /data/said; cat <&5 >> /data/said; sleep 1000`},
	}})
	alpha.until("test -e /srv/open/ready")
	point := alpha.do(step{Do: "points", Name: "open", Epoch: 1, Dir: "/root/points", Count: 2, Grace: 300 * time.Millisecond}).Point
	alpha.do(step{Do: "stop", Name: "open", Signal: 9})
	alpha.do(step{Do: "restore", Name: "open", Dir: point.Dir, Epoch: 1})
	alpha.sh("touch /srv/open/go")
	alpha.until("test $(cat /srv/open/said 2>/dev/null | grep -c kept) = 2")
	alpha.do(step{Do: "rm", Name: "open", Force: true})
}

func TestATreeRunsOnWhenItsWorkerDiesInThePauseOfAPoint(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.do(step{Do: "start", Spec: counterSpec("counter"), Epoch: 1})
	alpha.waitCount("counter")
	what, err := json.Marshal(step{Do: "die-in-point", Name: "counter"})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := alpha.Command(t.Context(), droverInside, "hand", string(what)).CombinedOutput(); err == nil || err.Error() != "signal: killed" {
		t.Fatalf("the worker did not get as far as the pause: %v: %s", err, out)
	}
	begun := time.Now()
	alpha.waitCount("counter") // without another worker
	t.Logf("it runs on %s after its worker's death", time.Since(begun))
	alpha.do(step{Do: "points", Name: "counter", Epoch: 1, Dir: "/root/points", Count: 2, Grace: 300 * time.Millisecond})
	alpha.waitCount("counter")
	alpha.do(step{Do: "rm", Name: "counter", Force: true})
}

// exact is a program that writes to a tenth of its pages again and again, counts, and says so if a page has not what it wrote last.
const exact = `
import time
pages, n, draw = 1021, 0, 1
memory, wrote = bytearray(pages * 4096), [0] * pages
while True:
    n += 1
    for _ in range(pages // 10):
        draw = draw * 48271 % 2147483647
        i = draw % pages
        memory[i*4096:i*4096+8], wrote[i] = n.to_bytes(8, 'big'), n
    for i in range(pages):
        if int.from_bytes(memory[i*4096:i*4096+8], 'big') != wrote[i]: print('page', i, 'is old', flush=True)
    print(n, flush=True)
    with open('/data/count', 'w') as f: f.write(str(n))
    time.sleep(0.02)
`

func TestAPointAfterAFailedFreezeIsTheTree(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	for _, how := range []string{"moment", "broken"} {
		spec := counterSpec(how)
		spec.Command = []string{"python3", "-c", exact}
		alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
		alpha.waitCount(how)
		took := alpha.do(step{Do: "points", Name: how, Epoch: 1, Dir: "/root/points-" + how, Count: 2, Grace: 300 * time.Millisecond, Fails: how})
		alpha.waitCount(how) // the tree runs
		first, next := took.Points[0].Sent, took.Points[1].Sent
		if whole := next > first/2; whole != (how == "broken") {
			t.Errorf("%s: the first point has %d bytes, the next one %d", how, first, next)
		}
		alpha.do(step{Do: "stop", Name: how, Signal: 9})
		alpha.do(step{Do: "restore", Name: how, Dir: took.Point.Dir, Epoch: 1})
		alpha.waitCount(how)
		inSequence(t, alpha.do(step{Do: "logs", Name: how}).Logs)
		alpha.do(step{Do: "rm", Name: how, Force: true})
	}
}

func TestATreeThatCannotBeDumpedLazilyGetsPoints(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	for _, how := range []string{"full", "full-once", "locked"} {
		spec := counterSpec(how)
		spec.Command = []string{"python3", "-c", exact}
		alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
		alpha.waitCount(how)
		took := alpha.do(step{Do: "points", Name: how, Epoch: 1, Dir: "/root/points-" + how, Count: 2, Grace: 300 * time.Millisecond, Fails: how})
		if first, next := took.Points[0].Sent, took.Points[1].Sent; how != "locked" && next > first/2 {
			t.Errorf("%s: the first point has %d bytes, the next one %d", how, first, next)
		}
		alpha.do(step{Do: "stop", Name: how, Signal: 9})
		alpha.do(step{Do: "restore", Name: how, Dir: took.Point.Dir, Epoch: 1})
		alpha.waitCount(how)
		inSequence(t, alpha.do(step{Do: "logs", Name: how}).Logs)
		alpha.do(step{Do: "rm", Name: how, Force: true})
	}
}
