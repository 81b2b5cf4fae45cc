package leases

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/internal/linux/freezer"
	"drover/internal/model/lease"
	"drover/internal/model/workload"
	"drover/testenv/testwait"
	"drover/worker/network"
	"drover/worker/tree/cgroup"
)

// bench is a Holder with a real cgroup, and a test in the place of the coordinators.
type bench struct {
	*Holder
	t      *testing.T
	tree   workload.Status
	answer lease.Answer
	heard  lease.Request
	asked  time.Duration
}

var (
	long  = lease.Answer{ID: 7, For: time.Hour}
	ended = lease.Answer{ID: 7, For: 1}
)

func newBench(t *testing.T) *bench {
	t.Helper()
	b := &bench{t: t}
	mount, err := cgroup.Mount()
	b.must(err)
	g, cmd := cgroup.For(mount, fmt.Sprintf("test-%d-%d", os.Getpid(), time.Now().UnixNano())), exec.Command("sleep", "1000")
	b.must(errors.Join(g.Make(), cmd.Start()))
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		b.must(g.Remove(context.Background()))
	})
	b.must(g.Move(cmd.Process.Pid))
	b.tree = workload.Status{Name: "db", Epoch: 1, State: workload.Running, Cgroup: string(g)}
	b.open(Config{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Tree:  func(string) workload.Status { return b.tree },
		Fence: func(workload.Status) (network.TimedFence, error) { return network.TimedFence{Cgroup: string(g)}, nil },
		Ask: func(_ context.Context, req lease.Request) (lease.Reply, error) {
			b.heard, b.asked = req, freezer.Now()
			return lease.Reply{"db": b.answer}, nil
		},
		StartGuard: func(string, *os.File, *os.File) error { return nil },
	})
	b.Offer([]string{"db"})
	return b
}

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *bench) open(cfg Config) {
	h, err := Open(cfg)
	b.must(err)
	b.Holder, h.setUpFor = h, time.Hour
}

// hear runs one round with that answer, and checks whether the tree is frozen then.
func (b *bench) hear(a lease.Answer, frozen bool) {
	b.t.Helper()
	b.answer = a
	if b.round(b.t.Context()); b.frozen() != frozen {
		b.t.Fatalf("after %+v frozen is %t; troubles: %v", a, !frozen, b.troubles)
	}
}

func (b *bench) frozen() bool {
	state, err := os.ReadFile(filepath.Join(b.tree.Cgroup, "cgroup.freeze"))
	b.must(err)
	return state[0] == '1'
}

func TestALeaseCountsFromBeforeItWasAskedFor(t *testing.T) {
	b := newBench(t)
	b.hear(long, false)
	if e := b.all["db"]; e.ID != long.ID || e.Until > b.asked+long.For {
		t.Errorf("asked at %s, it holds %+v; troubles: %v", b.asked, e.Held, b.troubles)
	}
}

func TestOnlyTheCoordinatorsThawATreeAlsoAfterARestart(t *testing.T) {
	b := newBench(t)
	b.hear(ended, true)
	b.open(b.cfg)
	b.hear(lease.Answer{}, true)
	if c := b.heard.Claims; len(c) != 1 || c[0].Holds != ended.ID {
		t.Errorf("the next worker claims %+v", c)
	}
	b.hear(long, false)
	b.hear(ended, true)
	b.hear(lease.Answer{Released: true}, false)
	if left, err := b.store.load(); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestAFenceThatWasRemovedIsRaisedAgainWithoutACoordinator(t *testing.T) {
	b := newBench(t)
	b.hear(long, false)
	was := b.all["db"]
	if b.checkFences(t.Context()); b.all["db"] != was {
		t.Error("a fence that stands was replaced")
	}
	b.must(was.Fence.Remove())
	for was.Fence.Stands() { // the kernel frees a program a moment later
		runtime.Gosched()
	}
	problems := b.checkFences(t.Context())
	if e := b.all["db"]; len(problems) > 0 || !e.Fence.Stands() || e.Held != was.Held {
		t.Errorf("it holds %+v: %+v", e, problems)
	}
}

func TestAFenceThatAKilledWorkerWasRaisingIsRemoved(t *testing.T) {
	b := newBench(t)
	b.hear(long, false)
	e := b.all["db"]
	e.Spare = network.TimedFence{Cgroup: b.tree.Cgroup}
	b.must(e.Spare.Raise(e.Until, func() error { return b.put("db", e) }))
	b.open(b.cfg)
	b.hear(long, false)
	testwait.Until(t, "the second fence is gone", func() bool { return !e.Spare.Stands() })
	if now := b.all["db"]; now.Fence != e.Fence || !now.Fence.Stands() || now.Spare.OnCgroup != 0 {
		t.Errorf("it holds %+v", now)
	}
}

func TestTheKernelDropsWhatATreeSendsAfterItsLease(t *testing.T) {
	b := newBench(t)
	conn, err := net.ListenPacket("udp4", "127.0.0.1:0")
	b.must(err)
	defer conn.Close()
	group, err := os.Open(b.tree.Cgroup)
	b.must(err)
	defer group.Close()
	send := func(word string) {
		cmd := exec.Command("bash", "-c", "printf "+word+" >/dev/udp/"+strings.Replace(conn.LocalAddr().String(), ":", "/", 1))
		cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(group.Fd())}
		b.must(cmd.Run())
	}
	b.hear(ended, true)
	b.must(freezer.DropLease(b.tree.Cgroup)) // as if nobody had frozen it
	send("late")
	b.hear(long, false)
	send("good")
	first := make([]byte, 4)
	b.must(conn.SetDeadline(time.Now().Add(time.Minute)))
	if _, _, err := conn.ReadFrom(first); string(first) != "good" {
		t.Errorf("the first datagram is %q: %v", first, err)
	}
}

func TestAFencedTreeStaysFrozenWithoutItsLease(t *testing.T) {
	b := newBench(t)
	b.hear(ended, true)
	b.must(freezer.Hold(b.tree.Cgroup))
	b.tree.State = workload.Fenced
	if b.hear(lease.Answer{}, true); len(b.all) > 0 {
		t.Errorf("it still holds %v", b.all)
	}
}

func TestALeaseIsNotConfirmedIfTheWatchdogIsNone(t *testing.T) {
	b := newBench(t)
	b.cfg.Watchdog = filepath.Join(t.TempDir(), "watchdog")
	b.must(os.WriteFile(b.cfg.Watchdog, []byte("data"), 0o600))
	b.hear(ended, false)
	b.hear(ended, false)
	text, _ := os.ReadFile(b.cfg.Watchdog)
	if c := b.heard.Claims[0]; c.Holds != 0 || !strings.Contains(c.Trouble, "no watchdog") || string(text) != "data" {
		t.Errorf("it claims %+v, and the file holds %q", c, text)
	}
}

func TestTheCoordinatorsHearTheWatchdogsOwnTimeout(t *testing.T) {
	b, before := newBench(t), setTimeout
	defer func() { setTimeout = before }()
	setTimeout = func(*os.File, int) (int, error) { return 8, nil }
	b.cfg.Watchdog = os.DevNull
	b.hear(long, false)
	if b.hear(long, false); b.heard.Watchdog != 8*time.Second {
		t.Errorf("it asks %+v", b.heard)
	}
}

// once is a context that lets a loop run one time.
type once struct {
	context.Context
	asked bool
}

func (o *once) Err() error {
	if o.asked {
		return context.Canceled
	}
	o.asked = true
	return nil
}

func TestTheGuardFeedsTheWatchdogOnlyWhileItEnforcesAllLeases(t *testing.T) {
	b := newBench(t)
	fed := func() string {
		fakeWatchdog, err := os.CreateTemp(t.TempDir(), "")
		b.must(err)
		defer fakeWatchdog.Close()
		Guard(&once{Context: t.Context()}, b.cfg.Dir, fakeWatchdog)
		text, _ := os.ReadFile(fakeWatchdog.Name())
		return string(text)
	}
	b.hear(ended, true)
	b.must(freezer.DropLease(b.tree.Cgroup)) // as if a service manager had made the cgroup anew
	if got := fed(); got != feed+magicClose || !b.frozen() {
		t.Errorf("the watchdog got %q; frozen: %t", got, b.frozen())
	}
	b.must(os.WriteFile(b.store.file("other"), []byte("{"), 0o600))
	if got := fed(); got != magicClose {
		t.Errorf("with a lease that cannot be read, the watchdog got %q", got)
	}
}
