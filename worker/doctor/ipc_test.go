package doctor

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func init() {
	maps.Copy(deeds, map[string]func() error{
		"queue": func() error { return keep(openQueueNamed("jobs")) },
		"unlinked queue": func() error { // it leaves nothing in the namespace
			name := fmt.Sprint("drover-test-", os.Getpid())
			_, err := openQueueNamed(name)
			_, _, errno := unix.Syscall(unix.SYS_MQ_UNLINK, uintptr(unsafe.Pointer(unsafe.StringData(name+"\x00"))), 0, 0)
			return errors.Join(err, errnoOrNil(errno))
		},
		"notify": func() error {
			fd, err := openQueueNamed("news")
			event := [16]int32{2: int32(unix.SIGUSR1)} // SIGEV_SIGNAL
			_, _, errno := unix.Syscall(unix.SYS_MQ_NOTIFY, fd, uintptr(unsafe.Pointer(&event)), 0)
			return errors.Join(err, errnoOrNil(errno))
		},
		"undo lock":  func() error { return lockInChild(0x1000) }, // SEM_UNDO
		"as init":    func() error { return os.WriteFile("/proc/self/comm", []byte(initName), 0) },
		"plain lock": func() error { return lockInChild(0) },
	})
}

func openQueueNamed(name string) (uintptr, error) {
	fd, _, errno := unix.Syscall6(unix.SYS_MQ_OPEN, uintptr(unsafe.Pointer(unsafe.StringData(name+"\x00"))), unix.O_RDWR|unix.O_CREAT, 0o600, 0, 0, 0)
	return fd, errnoOrNil(errno)
}

// lockInChild has a child without threads take a System V semaphore with these flags, and keep it.
func lockInChild(flags int16) error {
	const getPid = 11
	set, _, errno := unix.Syscall(unix.SYS_SEMGET, unix.IPC_PRIVATE, 1, 0o600)
	if errno != 0 {
		return errno
	}
	giveAndTake := [2][3]int16{{0, 1, 0}, {0, -1, flags}}
	pid, _, errno := unix.RawSyscall(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0)
	if errno == 0 && pid == 0 {
		unix.RawSyscall(unix.SYS_SEMOP, set, uintptr(unsafe.Pointer(&giveAndTake)), 2)
		for {
			unix.RawSyscall6(unix.SYS_PPOLL, 0, 0, 0, 0, 0, 0)
		}
	}
	return errors.Join(errnoOrNil(errno), waitFor(func() bool {
		last, _, _ := unix.Syscall6(unix.SYS_SEMCTL, set, 0, getPid, 0, 0, 0)
		return last == pid
	}))
}

func withOwnIPC(c *exec.Cmd) { c.SysProcAttr.Cloneflags = unix.CLONE_NEWIPC }

func TestMessageQueuesAreNotedInTheOptions(t *testing.T) {
	for what, want := range map[string]bool{"nothing": false, "queue": true, "unlinked queue": true} {
		tree, _ := victim(t, what, withOwnIPC)
		inv := inspect(t, tree, adopted())
		if no := noGoDetails(inv); inv.Options.IPCState != want || len(no) > 0 {
			t.Errorf("%s: the options are %+v, with %q", what, inv.Options, no)
		}
	}
}

func TestAnOpenQueueOfTheHostIsNoGo(t *testing.T) {
	tree, _ := victim(t, "unlinked queue")
	inv := inspect(t, tree, adopted())
	if _, no := find(inv.Findings, "message queues", workerapi.NoGo); !no {
		t.Errorf("%+v", inv.Findings)
	}
}

func TestANotificationAndALockWithUndoAreNoGo(t *testing.T) {
	t.Parallel()
	tree, _ := victim(t, "notify,undo lock", withOwnIPC)
	got := noGoDetails(inspect(t, tree, adopted()))
	for _, h := range []*check.Blocker{awaitsNotice, holdsUndo} {
		if !slices.ContainsFunc(got, func(detail string) bool { return strings.Contains(detail, h.Detail) }) {
			t.Errorf("no finding that it %s, among %q", h.Detail, got)
		}
	}
	if err := Frozen(adopted(), inGroup(t, tree), false); !errors.Is(err, engine.ErrMoment) {
		t.Errorf("a dump gets %v", err)
	}
}

func TestTheFindingOfUndoNamesTheProgramAndNotItsInit(t *testing.T) {
	t.Parallel()
	tree, _ := victim(t, "undo lock,as init", withOwnIPC)
	all := inspect(t, tree, adopted()).Findings
	i := slices.IndexFunc(all, func(f workerapi.Finding) bool { return f.Decision == "ipc:SEM_UNDO" })
	if i < 0 || strings.Contains(all[i].Detail, initName) {
		t.Errorf("%+v", all)
	}
}

func TestALockThatMayHaveNoUndoCanBeAccepted(t *testing.T) {
	tree, _ := victim(t, "plain lock", withOwnIPC)
	f, refused := find(inspect(t, tree, adopted()).Findings, "semaphores", workerapi.NoGo) // the root has threads
	if !refused {
		t.Fatal("it is not refused")
	}
	if inv := inspect(t, tree, adopted().WithDecisions([]string{f.Decision}, nil)); len(noGoDetails(inv)) > 0 {
		t.Errorf("after the decision: %+v", inv.Findings)
	}
	if err := Frozen(adopted(), inGroup(t, tree), false); err != nil {
		t.Errorf("a dump gets %v", err)
	}
}
