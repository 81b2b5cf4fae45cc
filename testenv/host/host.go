package host

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Path is PATH in a host.
const Path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Options are a host's properties; the zero value is a host without an address.
type Options struct {
	Address  string   // of eth0, with its prefix: "10.77.0.1/24"; "" for none
	Gateway  string   // of its default route; "" for none
	Router   *Host    // if set, its only neighbour, which must stay up; see router.go
	FirstPid int      // where its pids start; 0 for a range of its own in the bed
	With     []string // extra programs; see rootfs.Extras
	Systemd  bool     // its first process is systemd; see systemd.go
	Root     string   // the folder of a rootfs.Installation, in the place of the test bed's and its extras
}

// Host is one host of a bed. It is up from Bed.Host or Boot until Kill. It is safe for concurrent use, but not while it
// boots or is being killed.
type Host struct {
	Name    string
	Options Options

	bed    *Bed
	dir    string
	layers []string // of its root file system, the uppermost first
	cgroup group
	link   *Link

	mu   sync.Mutex
	pid  int      // of pid 1 as the machine sees it; 0 when it is down
	life *os.File // closing it ends the host
	gone chan struct{}
}

// pidsApart is the distance between the first pids of a bed's hosts.
const pidsApart = 3000

func newHost(b *Bed, name string, index int, o Options) *Host {
	if o.FirstPid == 0 {
		o.FirstPid = 1000 + index%9*pidsApart
	}
	h := &Host{Name: name, Options: o, bed: b, dir: filepath.Join(b.dir, name), cgroup: b.cgroup.child(name)}
	h.link = &Link{host: h, index: index, segment: b.segment, home: b.segment.bridge}
	return h
}

// Boot restarts a killed host. Its files outside /run, /tmp and /dev are preserved. Its link is reset: unshaped and not
// cut.
func (h *Host) Boot(ctx context.Context) error {
	if h.Up() {
		return errs.New(errs.Conflict, "boot host %s: it is up", h.Name)
	}
	if err := h.boot(ctx); err != nil {
		kill, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		return errors.Join(errs.New(errs.Failed, "boot host %s: %w", h.Name, err), h.Kill(kill))
	}
	return nil
}

func (h *Host) boot(ctx context.Context) error {
	for _, dir := range []string{"upper", "work", "root"} {
		if err := os.MkdirAll(filepath.Join(h.dir, dir), 0o755); err != nil {
			return err
		}
	}
	if err := h.cgroup.child("system").make(); err != nil { // with those above it
		return err
	}
	if err := h.startPid1(ctx); err != nil {
		return err
	}
	if !h.Options.Systemd { // which arranges its cgroups itself
		if err := h.arrangeCgroups(); err != nil {
			return err
		}
	}
	if err := h.link.plug(h.pid); err != nil {
		return err
	}
	if err := os.WriteFile(h.pidFile(), []byte(strconv.Itoa(h.pid)), 0o600); err != nil {
		return err
	}
	if h.Options.Systemd {
		return h.startSystemd(ctx)
	}
	return nil
}

// arrangeCgroups moves pid 1 out of the host's own group, so that the groups below it can have controllers.
func (h *Host) arrangeCgroups() error {
	init := h.cgroup.child("init")
	if err := init.make(); err != nil {
		return err
	}
	if err := init.write("cgroup.procs", strconv.Itoa(h.pid)); err != nil {
		return err
	}
	return h.cgroup.delegate()
}

// startPid1 returns when pid 1 runs in the finished host.
func (h *Host) startPid1(ctx context.Context) error {
	say, err := json.Marshal(plan{Name: h.Name, Layers: h.layers, Dir: h.dir, FirstPid: h.Options.FirstPid, Systemd: h.Options.Systemd})
	if err != nil {
		return err
	}
	console, err := os.OpenFile(h.console(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer console.Close()
	cgroup, err := os.Open(string(h.cgroup))
	if err != nil {
		return err
	}
	defer cgroup.Close()
	lifeIn, life, err := os.Pipe()
	if err != nil {
		return err
	}
	defer lifeIn.Close()
	ready, readyIn, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ready.Close()

	cmd := again(bootName, string(say))
	cmd.Stdout, cmd.Stderr = console, console
	cmd.ExtraFiles = []*os.File{lifeIn, readyIn} // lifeFd, readyFd
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWNET,
		UseCgroupFD: true, CgroupFD: int(cgroup.Fd()),
		Setsid: true,
	}
	started, gone := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread() // the kernel takes the end of this thread for the end of systemd's parent
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // how it ended is on the console; that it ended is what matters
			close(gone)
		}
	}()
	err = <-started
	readyIn.Close()
	if err != nil {
		life.Close()
		return err
	}
	h.mu.Lock()
	h.pid, h.life, h.gone = cmd.Process.Pid, life, gone
	h.mu.Unlock()
	return h.awaitReady(ctx, ready)
}

func (h *Host) awaitReady(ctx context.Context, ready *os.File) error {
	stop := context.AfterFunc(ctx, func() { ready.Close() })
	defer stop()
	if n, _ := ready.Read(make([]byte, 8)); n > 0 {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	said, err := os.ReadFile(h.console())
	if err != nil {
		return err
	}
	return errors.New(strings.TrimSpace(string(said)))
}

func (h *Host) console() string { return filepath.Join(h.dir, "console.log") }

// pidFile holds the machine's pid of the host's pid 1, for other processes that want to enter; see Find.
func (h *Host) pidFile() string { return filepath.Join(h.dir, "pid") }

// Up reports whether the host runs (or is paused).
func (h *Host) Up() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pid == 0 {
		return false
	}
	select {
	case <-h.gone:
		return false
	default:
		return true
	}
}

// Kill simulates a power cut: the host loses its processes, memory and link, and keeps its disk. It succeeds if the
// host is already down.
func (h *Host) Kill(ctx context.Context) error {
	h.mu.Lock()
	pid, life, gone := h.pid, h.life, h.gone
	h.pid = 0
	h.mu.Unlock()
	if pid == 0 {
		return nil
	}
	var failed []error
	failed = append(failed, h.cgroup.remove(ctx))
	failed = append(failed, life.Close())
	select {
	case <-gone:
	case <-ctx.Done():
		failed = append(failed, ctx.Err())
	}
	failed = append(failed, h.link.unplug())
	if err := errors.Join(failed...); err != nil {
		return errs.New(errs.Failed, "kill host %s: %w", h.Name, err)
	}
	return nil
}

// Pause freezes every process of the host until Resume: to the others it looks like a host that hangs.
//
// A system call that waits for a page from a frozen filler never freezes. So if the freeze takes long, the host runs for
// another moment, and the next attempt has twice the time.
func (h *Host) Pause(ctx context.Context) error {
	for limit := time.Second; ; limit *= 2 {
		attempt, cancel := context.WithTimeout(ctx, limit)
		err := h.cgroup.freeze(attempt, true)
		cancel()
		if errs.KindOf(err) != errs.Timeout || ctx.Err() != nil || limit > time.Minute {
			return err
		}
		if err := errors.Join(h.Resume(ctx), pauseFor(ctx, limit/10)); err != nil {
			return err
		}
	}
}

// Resume ends a Pause.
func (h *Host) Resume(ctx context.Context) error { return h.cgroup.freeze(ctx, false) }

// Pid returns the host's pid 1 as the machine sees it, 0 when it is down.
func (h *Host) Pid() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.pid
}

// Link returns the host's network link.
func (h *Host) Link() *Link { return h.link }
