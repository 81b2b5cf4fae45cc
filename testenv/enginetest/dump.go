package enginetest

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
)

func probeSaysWhatTheEngineIs(b *bench) {
	f, err := b.e.Probe(b.ctx())
	if err != nil {
		b.Fatal(err)
	}
	if f.Engine == "" || f.Version == "" || f.Kernel == "" {
		b.Errorf("got %+v", f)
	}
	if !f.WPAsync && len(f.Missing) == 0 {
		b.Error("the wp tracker is missing and Missing does not say so")
	}
}

func dumpHoldsStill(b *bench) {
	h := b.dump(migration.Dead)
	b.wantStill()
	if h.Pid() != b.s.Tree().Pid {
		b.Errorf("held pid %d, dumped %d", h.Pid(), b.s.Tree().Pid)
	}
	if err := image.Check(b.images.Name()); err != nil {
		b.Error(err)
	}
	b.abort(h)
	b.wantRunning()
}

func dumpDead(b *bench) {
	b.wantRunning()
	b.dumpDead()
}

func dumpStopped(b *bench) {
	b.commit(b.dump(migration.Stopped))
	b.wantStopped()
	if err := b.e.Continue(b.ctx(), b.s.StoppedBy(b.images.Name()), nil); err != nil {
		b.Fatal(err)
	}
	b.wantRunning()
}

func dumpRunning(b *bench) {
	stats := b.commit(b.dump(migration.Running))
	b.wantRunning()
	if stats.PagesWritten == 0 {
		b.Errorf("stats: %+v", stats)
	}
}

func dumpAborted(b *bench) {
	child := b.child()
	b.s.Stop(b, child)
	h := b.dump(migration.Stopped)
	b.abort(h)
	b.wantRunning(child)
	b.s.Resume(b, child)
	b.wantRunning()
	if _, err := h.Commit(b.ctx()); !errors.Is(err, engine.ErrDecided) {
		b.Errorf("commit after abort: %v", err)
	}
}

func dumpKeepsStopped(b *bench) {
	child := b.child()
	b.s.Stop(b, child)
	b.commit(b.dump(migration.Stopped))
	b.wantStopped()
	keep, err := image.StoppedBefore(b.images.Name())
	if err != nil || !slices.Equal(keep, []int{child}) {
		b.Fatalf("the images say that %v were stopped before (%v), want %d", keep, err, child)
	}
	if err := b.e.Continue(b.ctx(), b.s.StoppedBy(b.images.Name()), keep); err != nil {
		b.Fatal(err)
	}
	b.wantRunning(child)
	b.s.Resume(b, child)
	b.wantRunning()
}

// dumpClosedTCP checks that the tree runs on after a dump with ClosedTCP is committed, aborted or loses its engine. The
// tree's processes notice if a connection between them breaks.
func dumpClosedTCP(b *bench) {
	req := b.request(migration.Running)
	req.Options.TCPEstablished, req.Options.ClosedTCP = true, true
	for _, end := range []func(engine.Hold){
		func(h engine.Hold) { b.commit(h) },
		b.abort,
		func(h engine.Hold) {
			b.g.LoseEngine(b, h)
			<-h.Lost()
			b.abort(h)
		},
	} {
		req.Images = b.newImages()
		h, err := b.e.Dump(b.ctx(), req)
		if err != nil {
			b.Fatal(err)
		}
		b.wantStill()
		end(h)
		b.wantRunning()
	}
	if err := image.Check(req.Images.Name()); err != nil {
		b.Error(err)
	}
}

// socketPair returns the two ends of a connected stream socket. They are closed when the test ends.
func (b *bench) socketPair() (server, client *os.File) {
	server, client, err := osfile.SocketPair(unix.SOCK_STREAM, "pages")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { server.Close(); client.Close() })
	return server, client
}

func dumpSendsPages(b *bench) {
	server, client := b.socketPair()
	sink := &assemble{dir: b.images.Name()}
	served := make(chan error, 1)
	go func() { served <- image.ServePages(server, sink, nil) }()
	req := b.request(migration.Dead)
	req.Pages = client
	h, err := b.e.Dump(b.ctx(), req)
	if err != nil {
		b.Fatal(err)
	}
	if err := <-served; err != nil {
		b.Fatal(err)
	}
	if err := image.Check(b.images.Name()); err != nil {
		b.Fatal(err)
	}
	b.commit(h)
	b.wantGone()
	b.commit(b.restore(migration.Running))
	b.wantRunning()
}

func beforeFreezeRuns(b *bench) {
	req := b.request(migration.Running)
	called := 0
	req.BeforeFreeze = func(context.Context) error {
		called++
		b.wantRunning()
		return nil
	}
	h, err := b.e.Dump(b.ctx(), req)
	if err != nil {
		b.Fatal(err)
	}
	if called != 1 {
		b.Errorf("called %d times", called)
	}
	b.wantStill()
	b.abort(h)
	b.wantRunning()
}

func beforeFreezeEnds(b *bench) {
	no := errors.New("no")
	req := b.request(migration.Dead)
	req.BeforeFreeze = func(context.Context) error { return no }
	req.AtFreeze = func(context.Context) error { return errors.New("it was frozen") }
	if _, err := b.e.Dump(b.ctx(), req); !errors.Is(err, no) {
		b.Errorf("got %v", err)
	}
	b.wantRunning()
}

func atFreezeSeesStill(b *bench) {
	req := b.request(migration.Running)
	called := 0
	req.AtFreeze = func(context.Context) error {
		called++
		b.wantStill()
		return nil
	}
	h, err := b.e.Dump(b.ctx(), req)
	if err != nil {
		b.Fatal(err)
	}
	if called != 1 {
		b.Errorf("called %d times", called)
	}
	b.commit(h)
	b.wantRunning()
}

func atFreezeAborts(b *bench) {
	no := errors.New("no")
	req := b.request(migration.Dead)
	req.AtFreeze = func(context.Context) error { return no }
	if _, err := b.e.Dump(b.ctx(), req); !errors.Is(err, no) {
		b.Errorf("got %v", err)
	}
	b.wantRunning()
}

func dumpTimesOut(b *bench) {
	ctx, cancel := context.WithCancel(b.ctx())
	req := b.request(migration.Dead)
	req.AtFreeze = func(ctx context.Context) error {
		cancel()
		<-ctx.Done()
		return ctx.Err()
	}
	if _, err := b.e.Dump(ctx, req); !errors.Is(err, context.Canceled) {
		b.Errorf("got %v", err)
	}
	b.wantRunning()
}

func dumpStuck(b *bench) {
	_, client := b.socketPair()
	req := b.request(migration.Dead)
	req.Pages, req.Timeout = client, 300*time.Millisecond
	_, err := b.e.Dump(b.ctx(), req)
	if err == nil {
		b.Fatal("the dump succeeded")
	}
	b.wantRunning()
	b.images = b.newImages()
	b.abort(b.dump(migration.Dead)) // the failed attempt must not block a new dump
	b.wantRunning()
}

func dumpGone(b *bench) {
	if err := b.e.Kill(b.ctx(), b.s.Tree()); err != nil {
		b.Fatal(err)
	}
	b.wantGone()
	_, err := b.e.Dump(b.ctx(), b.request(migration.Dead))
	if !errors.Is(err, engine.ErrGone) || errs.KindOf(err) != errs.NotFound {
		b.Errorf("got %v (%v)", err, errs.KindOf(err))
	}
}

func dumpNonsense(b *bench) {
	if _, err := b.e.Dump(b.ctx(), b.request("asleep")); errs.KindOf(err) != errs.Invalid {
		b.Errorf("got %v", err)
	}
	b.wantRunning()
}

func dumpLost(b *bench) {
	h := b.dump(migration.Dead)
	b.loseEngine(h)
	b.wantStill()
	b.abort(h)
	b.wantRunning()
	b.images = b.newImages()
	b.dumpDead()
}
