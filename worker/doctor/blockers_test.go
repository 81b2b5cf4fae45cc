package doctor

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/sqlite"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func init() {
	if os.Getenv(victimEnv) != "" {
		runtime.LockOSThread() // deeds are done by the main thread
	}
	maps.Copy(deeds, map[string]func() error{
		"end main thread": func() error {
			os.WriteFile("ready", nil, 0o600)
			_, _, errno := unix.Syscall(unix.SYS_EXIT, 0, 0, 0)
			return errno
		},
		"headless child": func() error {
			return child("end main thread", func(c *exec.Cmd) error {
				return waitFor(func() bool { return lacksMainThread(c.Process.Pid) })
			})
		},
		"vfork": func() error {
			os.WriteFile("ready", nil, 0o600)
			_, _, errno := unix.RawSyscall(unix.SYS_CLONE, unix.CLONE_VM|unix.CLONE_VFORK|uintptr(unix.SIGCHLD), 0, 0)
			for errno == 0 { // the child, on its parent's stack
				unix.RawSyscall6(unix.SYS_PPOLL, 0, 0, 0, 0, 0, 0)
			}
			return errno
		},
		"trap": func() error {
			var set unix.Sigset_t
			set.Val[0] = 1 << (unix.SIGTRAP - 1)
			return errors.Join(unix.PthreadSigmask(unix.SIG_BLOCK, &set, nil), unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGTRAP))
		},
		"clock": func() error { return unix.Unshare(unix.CLONE_NEWTIME) },
		"covered": func() error {
			return errors.Join(os.Mkdir("below", 0o700), keep(os.Create("below/file")), unix.Mount("none", "below", "tmpfs", 0, ""))
		},
		"thread pidfd": func() error { return keep(unix.PidfdOpen(unix.Gettid(), unix.O_EXCL)) },
		"outer pidfd":  func() error { return keep(unix.PidfdOpen(os.Getppid(), 0)) },
		"cork": func() error {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
			return errors.Join(err, unix.SetsockoptInt(fd, unix.IPPROTO_UDP, unix.UDP_CORK, 1))
		},
		"waiting tcp":  func() error { return call("tcp4", "127.0.0.1:0", func(net.Conn) {}) },
		"waiting unix": func() error { return call("unix", "quiet", func(net.Conn) {}) },
		"unix data":    func() error { return call("unix", "data", func(c net.Conn) { c.Write([]byte("x")) }) },
		"unix closed":  func() error { return call("unix", "closed", func(c net.Conn) { c.Close() }) },
		"raw":          func() error { return keep(unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_SCTP)) },
		"lookup": func() error {
			if err := unix.Mount("none", "/run", "tmpfs", 0, ""); err != nil {
				return err
			}
			return errors.Join(os.MkdirAll("/run/systemd/userdb", 0o700), call("unix", "/run/systemd/userdb/users", func(net.Conn) {}))
		},
		"bound unix": func() error {
			dir, _ := filepath.Abs("sockets")
			return errors.Join(os.Mkdir(dir, 0o700), keep(net.Listen("unix", dir+"/s")))
		},
		"packet pipe":        func() error { return unix.Pipe2(make([]int, 2), unix.O_DIRECT) },
		"shared directories": func() error { return cloneWith(unix.CLONE_FS) },
		"mapped tcp": func() error {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
			return errors.Join(err, keep(unix.Mmap(fd, 0, 4096, unix.PROT_READ, unix.MAP_SHARED)))
		},
		"located fifo": func() error { return errors.Join(unix.Mkfifo("fifo", 0o600), keep(unix.Open("fifo", unix.O_PATH, 0))) },
		"located files": func() error {
			return errors.Join(keep(unix.Open("/proc/self/exe", unix.O_PATH, 0)), keep(unix.Open("/", unix.O_PATH, 0)), keep(unix.Open("/dev/null", unix.O_PATH, 0)))
		},
		"memfd program": func() error {
			program, err := os.ReadFile("/bin/sleep")
			fd, failed := unix.MemfdCreate("sleep", 0)
			if err = errors.Join(err, failed, keep(unix.Write(fd, program))); err != nil {
				return err
			}
			return (&exec.Cmd{Path: fmt.Sprint("/proc/self/fd/", fd), Args: []string{"sleep", "600"}}).Start()
		},
		"lease":            func() error { return lease(os.O_RDWR) },
		"write-only lease": func() error { return lease(os.O_WRONLY) },
	})
}

// cloneWith makes a child that only waits.
func cloneWith(flags uintptr) error {
	pid, _, errno := unix.RawSyscall(unix.SYS_CLONE, flags|uintptr(unix.SIGCHLD), 0, 0)
	for errno == 0 && pid == 0 {
		unix.RawSyscall6(unix.SYS_PPOLL, 0, 0, 0, 0, 0, 0)
	}
	return errnoOrNil(errno)
}

// call connects to a listener of its own, which accepts nothing.
func call(network, address string, then func(net.Conn)) error {
	ln, err := net.Listen(network, address)
	if err != nil {
		return err
	}
	c, err := net.Dial(network, ln.Addr().String())
	if err == nil {
		then(c)
	}
	return keep([]any{ln, c}, err)
}

func lease(mode int) error {
	if err := os.WriteFile("leased", append([]byte(sqlite.Magic), make([]byte, 512-len(sqlite.Magic))...), 0o600); err != nil {
		return err
	}
	f, err := os.OpenFile("leased", mode|os.O_APPEND, 0)
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	}
	return keep(f, err)
}

func noGoDetails(inv workerapi.Inventory) (details []string) {
	for _, f := range inv.Findings {
		if f.Verdict == workerapi.NoGo && f.Check != "service manager" { // this test has started it, and lives
			details = append(details, f.Detail)
		}
	}
	return details
}

func TestLastingStatesThatCRIUCannotDumpAreNoGo(t *testing.T) {
	for what, want := range map[string][]*check.Blocker{
		"headless child,trap,covered,thread pidfd,outer pidfd,cork,waiting tcp,unix data,clock": {
			endedMainThread, pendingTrap, coveredFile, threadPidfd, outerPidfd, corked, unacceptedTCP, unacceptedUnix, otherClock,
		},
		"unix closed,vfork": {unacceptedUnix, inVfork},
		"packet pipe,mapped tcp,located fifo,shared directories": {packetPipe, mappedTCP, pathOnly, sharedParts[1].Blocker},
		"memfd program,lookup": {fromMemory, openLookup},
	} {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			tree, _ := victim(t, what, func(c *exec.Cmd) { c.SysProcAttr.Unshareflags = unix.CLONE_NEWNS })
			waitFor(func() bool { all, _ := check.TreeOf(tree.Pid); return len(all) == 2 })
			got := noGoDetails(inspect(t, tree, adopted()))
			for _, h := range want {
				if !slices.ContainsFunc(got, func(detail string) bool { return strings.Contains(detail, h.Detail) }) {
					t.Errorf("no finding that it %s, among %q", h.Detail, got)
				}
			}
		})
	}
}

func TestAStateThatPassesIsNoFinding(t *testing.T) {
	in, asked := newInspection(adopted()), 0
	in.tree.Suspects.Add(inVfork, check.Owner{}, func() bool { asked++; return asked < 3 })
	if err := in.confirmBlockers(t.Context()); err != nil || len(in.tree.Findings.List) > 0 {
		t.Errorf("%v, %+v", err, in.tree.Findings.List)
	}
}

func TestProcessesThatShareTheirMemoryAreFound(t *testing.T) {
	tree, _ := victim(t, "shared directories,vfork")
	var procs []check.Process
	waitFor(func() bool { procs, _ = check.TreeOf(tree.Pid); return len(procs) == 3 })
	if a, b, found := processSharing(procs, proc.Memory); !found || a.Pid != tree.Pid || !proc.SharesMemory(a.Pid, b.Pid) {
		t.Errorf("%+v and %+v: %v", a, b, found)
	}
	if _, _, found := processSharing(procs[1:], proc.Memory); found {
		t.Error("the children are said to share their memory")
	}
}

func TestWhatCRIUCanDumpIsNotRefused(t *testing.T) {
	tree, _ := victim(t, "waiting unix,raw,lock,located files")
	if got := noGoDetails(inspect(t, tree, adopted())); len(got) > 0 {
		t.Errorf("%q", got)
	}
}

func TestASocketsDirectoryIsListed(t *testing.T) {
	tree, dir := victim(t, "bound unix")
	if inv := inspect(t, tree, adopted()); !slices.ContainsFunc(inv.Files, func(f workerapi.File) bool { return f.Path == dir+"/sockets" }) {
		t.Errorf("it is not among %+v", inv.Files)
	}
}

func onVolume(dir string, shared bool) workload.Spec {
	return adopted(func(s *workload.Spec) { s.Volumes = []workload.Volume{{Host: dir, Inside: dir, Shared: shared}} })
}

func TestLookingBreaksNoLease(t *testing.T) {
	tree, dir := victim(t, "lease")
	inv := inspect(t, tree, adopted())
	if _, err := doctorOf(here).Judge(t.Context(), inv); err != nil { // it reads the same file, as a target
		t.Fatal(err)
	}
	_, read := find(inv.Findings, "sqlite", workerapi.NoGo)
	digested := slices.ContainsFunc(inv.Files, func(f workerapi.File) bool { return f.Path == dir+"/leased" && f.Digest != "" })
	whole := false
	for d := range proc.Descriptors(tree.Pid) {
		whole = whole || strings.Contains(check.FDInfo(tree.Pid, d.Name), "LEASE  ACTIVE")
	}
	if !whole || !read || !digested {
		t.Errorf("lease whole %v; read for SQLite %v, for a digest %v", whole, read, digested)
	}
}

func TestLocksThatCannotMoveAreNoGo(t *testing.T) {
	for _, c := range []struct {
		what            string
		shared, refused bool
	}{{"lock", true, true}, {"lock", false, false}, {"lease", true, true}, {"lease", false, false}, {"write-only lease", false, true}} {
		tree, dir := victim(t, c.what)
		check := map[bool]string{false: "locks", true: "shared locks"}[c.shared]
		if f, no := find(inspect(t, tree, onVolume(dir, c.shared)).Findings, check, workerapi.NoGo); no != c.refused {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}
