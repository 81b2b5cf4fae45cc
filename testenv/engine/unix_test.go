package engine_test

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/testenv/testseed"
)

//go:embed testdata/unix.py
var unixHistories string

// startTwoProcesses starts a Python program, each of whose two processes says "ready".
func startTwoProcesses(t *testing.T, program ...string) *outside {
	t.Helper()
	v := startOutside(t, append([]string{"python3", "-c"}, program...)...)
	eventually(t, "it is ready", func() bool { return slices.Equal(v.reports(t), []string{"ready", "ready"}) })
	return v
}

// dumpAndRestore returns the error of the restore.
func (v *outside) dumpAndRestore(t *testing.T) error {
	t.Helper()
	images, err := os.Open(t.TempDir())
	must(t, err)
	defer images.Close()
	e, pids := criu.New(criu.Config{Injector: startInjector}), v.pids()
	h, err := e.Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Images: images})
	must(t, err)
	_, err = h.Commit(t.Context())
	must(t, err)
	eventually(t, "the tree is gone", func() bool { return !slices.ContainsFunc(pids, func(pid int) bool { return unix.Kill(pid, 0) == nil }) })
	if h, err = e.Restore(t.Context(), engine.RestoreRequest{Images: images, Cgroup: v.tree.Cgroup}); err == nil {
		_, err = h.Commit(t.Context())
	}
	return err
}

// answerToSignal returns all that the tree has said when it is done with a SIGUSR1.
func (v *outside) answerToSignal(t *testing.T) (said string) {
	t.Helper()
	must(t, unix.Kill(v.tree.Pid, unix.SIGUSR1))
	eventually(t, "it has answered", func() bool {
		said = strings.Join(v.reports(t), "\n")
		return strings.HasSuffix(said, "done") || strings.Contains(said, "Error")
	})
	return said
}

func TestUnixSocketsWithDrawnHistoriesAreLikeTheirTwins(t *testing.T) { compareHistories(t, 1) }

func TestUnixConnectionsBetweenUsersKeepTheirPeers(t *testing.T) { compareHistories(t, 2, "users") }

func compareHistories(t *testing.T, restores int, more ...string) {
	onHost(t, func() {
		seed := fmt.Sprint(testseed.Seed(t))
		start := func() *outside {
			return startTwoProcesses(t, append([]string{unixHistories, t.TempDir(), seed}, more...)...)
		}
		twin, v := start(), start()
		for range restores {
			must(t, v.dumpAndRestore(t))
		}
		got, want := strings.Split(v.answerToSignal(t), "\n"), strings.Split(twin.answerToSignal(t), "\n")
		if len(got) != len(want) || got[len(got)-1] != "done" {
			t.Fatalf("it says %q, and its twin %q", got, want)
		}
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("it says %q, and its twin %q", got[i], want[i])
			}
		}
	})
}

func TestADescriptorOnItsWayIsNeverLostSilently(t *testing.T) {
	// The parent opens the file last of many, so CRIU is likely to fill the queue in the child before.
	const program = `
import os, signal, socket
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
others = [os.pipe() for _ in range(300)]
passed = open("/dev/null")
if child := os.fork():
    os.write(1, b"ready\n"), signal.sigwait([signal.SIGUSR1]), os.kill(child, signal.SIGUSR1), signal.pause()
os.closerange(3, passed.fileno())
a, b = socket.socketpair(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
a.send(b"d"), socket.send_fds(a, [b"o"], [passed.fileno()]), a.send(b"n"), b.send(b"e")
a.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 5000)
os.write(1, b"ready\n"), signal.sigwait([signal.SIGUSR1])
first, [fd], _, _ = socket.recv_fds(b, 9, 9)
os.set_blocking(fd, False)
assert not os.get_blocking(passed.fileno()) and not os.get_blocking(b.fileno())
assert a.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) == 10000
print((first + b.recv(9) + a.recv(9)).decode(), flush=True)`
	onHost(t, func() {
		v := startTwoProcesses(t, program)
		must(t, v.dumpAndRestore(t))
		if said := v.answerToSignal(t); !strings.HasSuffix(said, "done") {
			t.Error(said)
		}
	})
}

func TestADumpIsRefusedIfACopyWouldGainRootsRights(t *testing.T) {
	const program = `
import fcntl, os, signal, socket, sys
def pair():
    os.seteuid(30)
    ends = socket.socketpair()
    os.seteuid(0)
    return ends
a, b = pair()
def in_flight():
    with open("/dev/null") as passed:
        socket.send_fds(a, [b"c"], [passed.fileno()])
def keep_as_user(path):
    os.open(path, os.O_RDONLY)
    os.setuid(30)
eval(sys.argv[1])
os.fork()
os.write(1, b"ready\n"), signal.pause()`
	onHost(t, func() {
		for call, want := range map[string]string{
			`fcntl.fcntl(a, 10, signal.SIGUSR1)`: "F_SETSIG",
			`in_flight()`:                        "unread descriptors",
			`keep_as_user("/proc/self/pagemap")`: "/pagemap",
		} {
			v := startTwoProcesses(t, program, call)
			images, err := os.Open(t.TempDir())
			must(t, err)
			defer images.Close()
			_, err = criu.New(criu.Config{Injector: startInjector}).Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Images: images})
			if !errors.Is(err, engine.ErrMoment) || !strings.Contains(err.Error(), want) {
				t.Errorf("the dump after %s: %v", call, err)
			}
		}
	})
}
