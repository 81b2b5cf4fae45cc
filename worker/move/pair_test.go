package move_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drover/engine"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/protocol"
	"drover/testenv/fakehost"
	"drover/testenv/testwait"
	"drover/testenv/transfertest"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/host/pace"
	"drover/worker/move"
	"drover/worker/move/journal"
)

const (
	name = "redis-7"
	id   = migration.ID("m-1")
	at   = migration.Epoch(5)
)

// pair is a source and a target host with a session registry each, joined in memory. It plays the coordinator.
type pair struct {
	t       *testing.T
	world   *fakehost.World
	alpha   *fakehost.Host // source
	beta    *fakehost.Host // target
	tree    *fakehost.Copy
	dirs    map[string]string
	logs    map[string]*journal.Journal
	source  *move.Registry
	target  *move.Registry
	mu      sync.Mutex // guards source and target where channels are served
	network *transfertest.Network
	id      migration.ID
	opts    workerapi.MoveOptions
	free    atomic.Int64  // memory, of each host
	stores  move.Stores   // beta's
	boot    string        // that requests name; the hosts' is "now"
	lazy    bool          // the engines can leave the memory out
	still   time.Duration // see move.Config.StillFor
	nice    *pace.Nice    // of copying
	images  string        // where hosts look for images; "" is where they are

	attached move.Attached // of workers that start from now on
	log      *slog.Logger  // the same
}

func newPair(t *testing.T) *pair {
	t.Helper()
	return newPairWith(t, move.Stores{})
}

func newPairWith(t *testing.T, stores move.Stores) *pair {
	t.Helper()
	p := &pair{stores: stores, t: t, world: fakehost.NewWorld(t), dirs: map[string]string{}, logs: map[string]*journal.Journal{}, id: id, lazy: true, network: transfertest.NewNetwork()}
	p.free.Store(1 << 30)
	for _, h := range []string{"alpha", "beta"} {
		p.dirs[h] = t.TempDir()
	}
	p.alpha, p.beta = p.world.Host("alpha"), p.world.Host("beta")
	p.source, p.target = p.worker("alpha", p.alpha), p.worker("beta", p.beta)
	p.tree = p.alpha.Run(name, at)
	p.serveChannels("alpha", func() *move.Registry { return p.source })
	p.serveChannels("beta", func() *move.Registry { return p.target })
	t.Cleanup(func() {
		p.source.Close()
		p.target.Close()
		p.cut() // a channel whose first line is still on its way would outlive the test
	})
	return p
}

// worker starts a host's worker: with the journal it left, if it ran before.
func (p *pair) worker(host string, trees *fakehost.Host) *move.Registry {
	p.t.Helper()
	j, got, err := journal.Open(filepath.Join(p.dirs[host], "journal"))
	if err != nil {
		p.t.Fatal(err)
	}
	p.logs[host] = j
	p.t.Cleanup(func() { j.Close() })
	r := move.New(move.Config{
		Host: host, Boot: "now", Services: trees.Open(p.log), Journal: j, Tracker: trees.Tracker, Images: cmp.Or(p.images, p.dirs[host]),
		MemoryFree: func() (int64, error) { return p.free.Load(), nil }, Stores: p.stores, StillFor: p.still, Nice: p.nice, Attached: p.attached, Log: p.log,
		Dial: func(ctx context.Context, channel string, to workerapi.Peer, sent pki.Transfer, _ string) (net.Conn, error) {
			return p.dial(ctx, host, channel, to, sent)
		},
	})
	if err := r.Recover(p.t.Context(), got.Records); err != nil {
		p.t.Fatal(err)
	}
	return r
}

// serveChannels passes incoming channels to a host's current worker. Each starts with two lines that stand in for its
// type and for the certificate which SSH would verify.
func (p *pair) serveChannels(host string, worker func() *move.Registry) {
	l, err := p.network.Listen(host + ":7202")
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				channel := readLine(conn)
				var sent pki.Transfer
				if json.Unmarshal([]byte(readLine(conn)), &sent) != nil {
					return
				}
				p.mu.Lock()
				taker := worker()
				p.mu.Unlock()
				take := taker.TakePages
				if channel == link.ChannelFiles {
					take = taker.TakeFiles
				}
				take(context.Background(), sent, conn)
			}()
		}
	}()
}

// readLine reads a line and nothing after it.
func readLine(r io.Reader) string {
	var line []byte
	for b := make([]byte, 1); ; line = append(line, b...) {
		if _, err := io.ReadFull(r, b); err != nil || b[0] == '\n' {
			return string(line)
		}
	}
}

func (p *pair) dial(ctx context.Context, from, channel string, to workerapi.Peer, sent pki.Transfer) (net.Conn, error) {
	text, err := json.Marshal(sent)
	if err != nil {
		return nil, err
	}
	conn, err := p.network.From(from)(ctx, to.Address)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "%w", err)
	}
	if _, err = fmt.Fprintf(conn, "%s\n%s\n", channel, text); err != nil { // as SSH's handshake fails
		conn.Close()
		return nil, errs.New(errs.Unavailable, "%w", err)
	}
	return conn, nil
}

// cut breaks the connections that there are.
func (p *pair) cut() { p.network.Reset("alpha", "beta") }

// restart replaces a host's worker. Keepers and the journal stay.
func (p *pair) restart(host string) {
	p.t.Helper()
	switch host {
	case "alpha":
		p.source.Close()
		p.logs[host].Close()
		again := p.worker(host, p.alpha)
		p.mu.Lock()
		p.source = again
		p.mu.Unlock()
	case "beta":
		p.target.Close()
		p.logs[host].Close()
		again := p.worker(host, p.beta)
		p.mu.Lock()
		p.target = again
		p.mu.Unlock()
	}
}

func (p *pair) request(r migration.Role) workerapi.OpenRequest {
	spec := fakehost.Spec(name)
	req := workerapi.OpenRequest{
		Migration: p.id, Role: r, Epoch: at, Boot: p.boot, Spec: spec,
		Source: workerapi.Peer{Host: "alpha", Address: "alpha:7202"}, Target: workerapi.Peer{Host: "beta", Address: "beta:7202"},
		Inventory: workerapi.Inventory{Format: protocol.Current, Workload: name, Spec: spec, RSS: 1 << 20, Engine: engine.Features{LazyPages: p.lazy}}, Options: p.opts,
	}
	if p.attached != nil {
		req.Inventory.Attached = []byte("{}")
	}
	return req
}

func (p *pair) open() {
	p.t.Helper()
	if _, err := p.target.Open(p.t.Context(), p.request(migration.Target)); err != nil {
		p.t.Fatal(err)
	}
	if _, err := p.source.Open(p.t.Context(), p.request(migration.Source)); err != nil {
		p.t.Fatal(err)
	}
}

// await waits until a session has reached one of those steps, and gives its state then.
func (p *pair) await(r *move.Registry, steps ...workerapi.Step) workerapi.SessionState {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*time.Minute)
	defer cancel()
	var last workerapi.SessionState
	found := errs.New(errs.Failed, "found")
	err := r.Watch(ctx, p.id, 0, func(e workerapi.Event) error {
		last = e.State
		if slices.Contains(steps, e.State.Step) {
			return found
		}
		return nil
	})
	if !errors.Is(err, found) {
		p.t.Fatalf("waited for %v, saw %s last (%s): %v", steps, last.Step, last.Error, err)
	}
	return last
}

// upTo drives the migration until it has reached the phase, with both hosts told.
func (p *pair) upTo(phase migration.Phase) {
	p.t.Helper()
	p.open()
	if phase == migration.Copying {
		return
	}
	p.await(p.source, workerapi.StepReady)
	if err := p.source.CutOver(p.t.Context(), p.id, at); err != nil {
		p.t.Fatal(err)
	}
	p.await(p.source, workerapi.StepStaged)
	p.await(p.target, workerapi.StepHeld)
	if phase == migration.Held {
		return
	}
	p.decide(p.target, migration.Commit)
	if phase == migration.Released {
		return
	}
	p.decide(p.source, migration.Commit)
	p.confirm(p.source)
	p.confirm(p.target)
}

func epochOf(v migration.Verdict) migration.Epoch {
	return map[migration.Verdict]migration.Epoch{migration.Commit: at + 1, migration.Abort: at, migration.Reclaim: at + 2}[v]
}

func (p *pair) decide(r *move.Registry, v migration.Verdict) workerapi.SessionState {
	p.t.Helper()
	st, err := r.Decide(p.t.Context(), p.id, v, epochOf(v))
	if err != nil {
		p.t.Fatal(err)
	}
	return st
}

func (p *pair) confirm(r *move.Registry) {
	p.t.Helper()
	if _, err := r.Confirm(p.t.Context(), p.id, at+1); err != nil {
		p.t.Fatal(err)
	}
}

// until waits for a state of a session.
func (p *pair) until(r *move.Registry, enough func(workerapi.SessionState) bool) {
	p.t.Helper()
	if !testwait.Holds(func() bool { return enough(p.state(r)) }) {
		p.t.Fatalf("it stays %+v\n%s", p.state(r), testwait.Goroutines())
	}
}

// state returns a session's current state.
func (p *pair) state(r *move.Registry) workerapi.SessionState {
	p.t.Helper()
	st, err := r.Session(p.t.Context(), p.id)
	if err != nil {
		p.t.Fatal(err)
	}
	return st
}

// livesOnlyOn checks that the tree runs there and that there is no other copy of it.
func (p *pair) livesOnlyOn(host string) {
	p.t.Helper()
	if run, live := p.world.Running(name), p.world.Living(name); !slices.Equal(run, []string{host}) || !slices.Equal(live, run) {
		p.t.Errorf("it runs on %v and is on %v, want only %s", run, live, host)
	}
	h := map[string]*fakehost.Host{"alpha": p.alpha, "beta": p.beta}[host]
	if h.Copy(name).Fenced() {
		p.t.Errorf("its address on %s is still hidden", host)
	}
}

// say replaces the output of the source's tree.
func (p *pair) say(text string) {
	if err := os.WriteFile(p.alpha.Output(name), []byte(text), 0o600); err != nil {
		p.t.Error(err)
	}
}

// outputOn returns the output that a host has of the tree.
func (p *pair) outputOn(host string) string {
	p.t.Helper()
	text, err := os.ReadFile(map[string]*fakehost.Host{"alpha": p.alpha, "beta": p.beta}[host].Output(name))
	if err != nil {
		p.t.Fatal(err)
	}
	return string(text)
}
