package engine_test

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/model/migration"
)

func TestADumpClosesAUserfaultfdOnlyIfDroverHasLeftIt(t *testing.T) {
	onHost(t, func() {
		e := criu.New(criu.Config{Injector: startInjector})
		for name, left := range map[string]bool{"left": true, "own": false} {
			t.Run(name, func(t *testing.T) {
				cmd := exec.Command("sleep", "1000")
				cmd.ExtraFiles = []*os.File{newUserfaultfd(t, left)}
				tree := startCommand(t, cmd)
				images, err := os.Open(t.TempDir())
				must(t, err)
				defer images.Close()
				dump := func() (engine.Hold, error) {
					return e.Dump(t.Context(), engine.DumpRequest{Tree: tree, FinalState: migration.Running, Images: images})
				}
				h, err := dump()
				if errors.Is(err, engine.ErrMoment) {
					h, err = dump()
				}
				if err == nil {
					_, err = h.Commit(t.Context())
				}
				if has := userfaultfdsOf(tree); left && (err != nil || has != nil) || !left && (!errors.Is(err, engine.ErrUnsupported) || has == nil) {
					t.Errorf("the dump ends with %v, and the tree has %v", err, has)
				}
			})
		}
	})
}

// newUserfaultfd returns a userfaultfd that an injector has made, or one that a program has made with the same flags.
func newUserfaultfd(t *testing.T, byInjector bool) *os.File {
	t.Helper()
	fd, _, e := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK|1, 0, 0)
	if e != 0 {
		t.Fatal(e)
	}
	if byInjector {
		unix.Close(int(fd))
		pid := startPatient(t, "sleeps").tree.Pid
		pidfd, err := unix.PidfdOpen(pid, 0)
		must(t, err)
		defer unix.Close(pidfd)
		i, err := startInjector()
		must(t, err)
		defer i.Close()
		u, err := i.Userfaultfd(t.Context(), pid, pidfd)
		must(t, err)
		fd = uintptr(u.FD)
	}
	f := os.NewFile(fd, "userfaultfd")
	t.Cleanup(func() { f.Close() })
	return f
}
