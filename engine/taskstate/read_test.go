package taskstate

import (
	"os"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// refusedAfter returns the causes for which this process is refused, while one of its threads has made a change.
func refusedAfter(t *testing.T, change func() error) (causes []*Cause) {
	t.Helper()
	err := thread.Doomed(OwnKeyring, change, func() error {
		k, err := loaded()
		if err != nil {
			return err
		}
		own, err := k.ownThread()
		if err != nil {
			return err
		}
		r := &reading{kernel: k, ownKeys: map[uint64]bool{}}
		err = r.readThread(&Process{}, os.Getpid(), own, own) // the threads of earlier changes may not have ended yet
		for _, refusal := range r.Refusals {
			causes = append(causes, refusal.Cause)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return causes
}

func addKey(name string, keyring int) func() error {
	return func() error {
		_, err := unix.AddKey("user", name, []byte("secret"), keyring)
		return err
	}
}

func confine() error {
	handled := uint64(unix.LANDLOCK_ACCESS_FS_MAKE_REG)
	ruleset, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&handled)), unsafe.Sizeof(handled), 0)
	if e == 0 {
		defer unix.Close(int(ruleset))
		_, _, e = unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, ruleset, 0, 0)
	}
	if e != 0 {
		return e
	}
	return nil
}

// The places of these fields differ between kernels. testenv/vm/machine runs this test on others.
func TestThisKernelsThreadsAreRead(t *testing.T) {
	if err := Available(); err != nil {
		t.Fatal(err)
	}
	linkUsers := func() error {
		_, err := unix.KeyctlInt(unix.KEYCTL_LINK, unix.KEY_SPEC_USER_KEYRING, unix.KEY_SPEC_SESSION_KEYRING, 0, 0)
		return err
	}
	for _, c := range []struct {
		name   string
		change func() error
		want   []*Cause
	}{
		{"nothing", func() error { return nil }, nil},
		{"systemd's key", addKey("invocation_id", unix.KEY_SPEC_SESSION_KEYRING), nil},
		{"a login's link", linkUsers, nil},
		{"a key in its session", addKey("invocation", unix.KEY_SPEC_SESSION_KEYRING), []*Cause{HasKeys}},
		{"a key of the thread", addKey("password", unix.KEY_SPEC_THREAD_KEYRING), []*Cause{HasKeys}},
		{"Landlock", confine, []*Cause{Landlock}},
		{"a pid namespace", func() error { return unix.Unshare(unix.CLONE_NEWPID) }, []*Cause{OtherPids}},
	} {
		if got := refusedAfter(t, c.change); !slices.Equal(got, c.want) {
			t.Errorf("with %s a thread is refused for %+v, want %+v", c.name, got, c.want)
		}
	}
	if found, err := Read(Tree{Root: os.Getpid(), Pids: []int{os.Getpid()}}); err != nil || len(found.Processes) != 1 {
		t.Errorf("this process reads as %+v, with the error %v", found, err)
	}
}
