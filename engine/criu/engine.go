package criu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/calls"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// defaultTimeout bounds how long CRIU may take to carry a verdict out.
const defaultTimeout = 60 * time.Second

// Config configures an Engine.
type Config struct {
	Path string       // path of the criu program; "" looks for criu in PATH
	Log  *slog.Logger // nil discards
	// Injector starts an injector (inject.Start). If it is nil, processes that need an injection before a dump are
	// refused, and a freeze interrupts system calls as with CRIU alone.
	Injector func() (*inject.Injector, error)
	// NoTracking says that this process tracks no memory, so Probe leaves Features.DirtyBits false. Before Linux 6.9 that
	// test leaves BPF programs on the host's page faults until the process ends.
	NoTracking bool
}

// Engine drives CRIU. Its zero value is not usable; New makes one.
type Engine struct {
	path     string
	log      *slog.Logger
	tracks   bool
	injector func() (*inject.Injector, error)
	resumer  *calls.Resumer
	churning sync.Map // of engine.Tree; see churn.go
	unplain  sync.Map // of engine.Tree; see withoutHiding
	faulting sync.Map // of engine.Tree; see faults.go
	records  sync.Map // sqliteRecords, by engine.Tree
	denied   sync.Map // the flags of PR_SET_MDWE, by engine.Tree; only on a host that cannot read tasks
}

var _ engine.Engine = (*Engine)(nil)

// New returns an engine without starting or checking anything. Use Probe to find out whether CRIU works.
func New(c Config) *Engine {
	c.Path = cmp.Or(c.Path, "criu")
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	e := &Engine{path: c.Path, log: c.Log, tracks: !c.NoTracking, injector: c.Injector}
	if inject.Supported {
		e.resumer = calls.NewResumer(c.Injector, c.Log)
	}
	return e
}

// goOn answers every notification with "true".
func goOn(*rpc.CriuNotify) (ok, hold bool) { return true, false }

// logInfo is CRIU's log level pr_info (criu/include/log.h), which gives errors their context. The next level writes
// about twenty lines per MiB of memory, during the freeze.
const logInfo = 3

// options returns the CRIU options common to all requests, and removes an old log file.
func options(o engine.Options, images *os.File, logFile string) *rpc.CriuOpts {
	_ = os.Remove(osfile.Path(images, logFile)) // a failure must not be explained by an earlier attempt's log
	opts := &rpc.CriuOpts{
		ImagesDirFd:       new(int32(images.Fd())), // CRIU opens it through /proc/<our pid>/fd
		LogLevel:          new(int32(logInfo)),
		LogFile:           new(logFile),
		NotifyScripts:     new(true),
		TcpEstablished:    new(o.TCPEstablished),
		FileLocks:         new(o.FileLocks),
		LinkRemap:         new(o.LinkRemap),
		ShellJob:          new(o.ShellJob),
		External:          append(slices.Clone(o.External), logSocketNames(o.Outlets)...),
		NetworkLock:       rpc.CriuNetworkLockMethod_NFTABLES.Enum(),
		ManageCgroups:     new(true),
		ManageCgroupsMode: rpc.CriuCgMode_IGNORE.Enum(), // drover manages the tree's cgroup on both hosts
		ExtUnixSk:         new(true),
	}
	if o.ClosedTCP {
		opts.TcpClose = new(true) // which wins over TcpEstablished (dump_one_tcp in criu/sk-tcp.c)
	}
	if o.ClosedTCP || o.QuietTCP {
		opts.TcpSkipInFlight = new(true) // else the dump fails if a connection waits to be accepted
		opts.NetworkLock = rpc.CriuNetworkLockMethod_SKIP.Enum()
	}
	if o.GhostLimit > 0 {
		opts.GhostLimit = new(o.GhostLimit)
	}
	return opts
}

// pagesFile returns the extra descriptors for CRIU if a dump sends its pages to a connected socket. setPages adds the
// matching option.
func pagesFile(pages *os.File) []*os.File {
	if pages == nil {
		return nil
	}
	return []*os.File{pages}
}

func setPages(opts *rpc.CriuOpts, pages *os.File) {
	if pages != nil {
		opts.Ps = &rpc.CriuPageServerInfo{Fd: new(int32(firstFD))}
	}
}

// startFailed explains why CRIU could not even be started.
func (e *Engine) startFailed(err error) error {
	return errs.New(errs.Unavailable, "%w", err).WithNext("%s", engine.InstallCRIU)
}

// Probe implements engine.Engine.
func (e *Engine) Probe(ctx context.Context) (engine.Features, error) {
	wp := track.ProbeWP()
	f := engine.Features{Engine: "criu", Kernel: kernelRelease(), SoftDirty: softDirty(), WPAsync: wp == nil}
	if e.tracks && (wp != nil || !track.StayAttached()) { // programs that stay would slow the host's page faults for nothing
		f.DirtyBits = bitsWork() == nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := start(e.path, nil)
	if err != nil {
		return f, e.startFailed(err)
	}
	defer s.close()
	f.Path = s.cmd.Path
	resp, err := s.talk(ctx, &rpc.CriuReq{Type: rpc.CriuReqType_VERSION.Enum(), KeepOpen: new(true)}, goOn)
	if err != nil || !resp.GetSuccess() {
		return f, errs.New(errs.Unavailable, "CRIU at %s could not be asked for its version: %s", f.Path, s.whyNoAnswer(resp, err)).WithNext("run `%s check`; %s", f.Path, engine.InstallCRIU)
	}
	v := resp.GetVersion()
	f.Version = fmt.Sprintf("%d.%d.%d", v.GetMajorNumber(), v.GetMinorNumber(), v.GetSublevel())
	if v.GetMajorNumber() < 4 || v.GetMajorNumber() == 4 && v.GetMinorNumber() < 2 {
		f.Unfit = fmt.Sprintf("CRIU %s at %s is too old: drover needs 4.2 or later", f.Version, f.Path)
		f.Missing = append(f.Missing, "CRIU 4.2 or later: this one's page protocol and images differ, and it cannot dump sockets on recent kernels")
	}
	switch {
	case v.GetMajorNumber() == 4 && v.GetMinorNumber() == 2 && v.GetSublevel() < 1:
		f.Missing = append(f.Missing, "CRIU 4.2.1 or later: 4.2.0 can fail on programs with threads, and on kernels with 5-level paging")
	case v.GetMajorNumber() > 4 || v.GetMajorNumber() == 4 && v.GetMinorNumber() > newestTried:
		f.Missing = append(f.Missing, fmt.Sprintf("%s: %s is newer than 4.%d", engine.MissingTested, f.Version, newestTried))
	}
	if !killsCgroups(f.Kernel) && f.Unfit == "" {
		f.Unfit = fmt.Sprintf("Linux %s is too old: drover moves services from and to hosts with Linux 5.14 or later", f.Kernel)
		f.Missing = append(f.Missing, "cgroup.kill, which Linux has since 5.14: services cannot be moved or checkpointed")
	}
	if size := pageBytes(); size != image.PageSize {
		f.Unfit = cmp.Or(f.Unfit, fmt.Sprintf("Linux %s has pages of %d KiB here: drover needs pages of 4 KiB", f.Kernel, size>>10))
		f.Missing = append(f.Missing, "pages of 4 KiB: services cannot be moved or checkpointed")
	}
	if err := s.lazyPages(ctx); err != nil {
		f.Missing = append(f.Missing, fmt.Sprintf("lazy pages (%v): the memory goes through CRIU's images, and the pause grows with it", err))
	} else {
		f.LazyPages = true
	}
	if err := watchesCalls(); err != nil {
		f.Missing = append(f.Missing, fmt.Sprintf("the continuation of system calls (%v): a freeze can end a wait early, with EINTR", err))
	}
	if e.tracks && wp != nil && !f.DirtyBits {
		f.Missing = append(f.Missing, fmt.Sprintf("the wp tracker (%v) and softdirty (%v): memory is hashed, and every pause grows by about 0.3 s for each GiB", wp, bitsWork()))
	}
	return f, nil
}

// watchesCalls returns nil if all that package calls needs works on this host, and otherwise the reason.
var watchesCalls = sync.OnceValue(func() error {
	if !inject.Supported {
		return inject.ErrMachine
	}
	w, err := calls.Watch()
	if err == nil {
		w.Close()
	}
	return err
})

// newestTried is the newest minor version of CRIU 4 that drover's tests run with.
const newestTried = 3

// pageBytes returns the size of the host's pages; tests replace it.
var pageBytes = os.Getpagesize

// killsCgroups reports whether a kernel of that release has cgroup.kill.
func killsCgroups(release string) bool {
	var major, minor int
	n, _ := fmt.Sscanf(release, "%d.%d", &major, &minor)
	return n < 2 || major > 5 || major == 5 && minor >= 14
}

// whyNoAnswer explains why CRIU did not answer a query that involves no tree.
func (s *swrk) whyNoAnswer(resp *rpc.CriuResp, err error) string {
	switch {
	case err == nil:
		return fmt.Sprintf("it answers with errno %d", resp.GetCrErrno())
	case errors.Is(err, context.DeadlineExceeded):
		return "it does not answer"
	}
	if how := s.end(); how != nil {
		return "it ended without an answer: " + how.Error()
	}
	return err.Error()
}

func kernelRelease() string {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return ""
	}
	return unix.ByteSliceToString(u.Release[:])
}

// softDirty reports whether the kernel marks written pages in bit 55 of /proc/PID/pagemap
// (Documentation/admin-guide/mm/pagemap.rst). It tests a page that it has just written, because new pages are
// soft-dirty on every kernel with that feature.
func softDirty() bool {
	b, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return false
	}
	defer unix.Munmap(b)
	b[0] = 1
	return pagemapBit(b, 55)
}

// netnsOf returns the path of a process's network namespace, or "" if it is the caller's own.
func netnsOf(pid int) string {
	if theirs := proc.Namespace(pid, "net"); !strings.HasPrefix(theirs, "net:") || theirs == proc.Namespace(proc.ThisThread, "net") {
		return ""
	}
	return proc.Path(pid, "ns/net")
}

// bitsWork probes the softdirty tracker once, because the probe patches the kernel's code.
var bitsWork = sync.OnceValue(track.ProbeMMWatch)
