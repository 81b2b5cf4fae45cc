package doctor

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	workerapi "drover/worker/api"
)

func TestAChildThatIsForkedDuringTheLookIsNoStranger(t *testing.T) {
	// The tree has one end of a pipe, which each child inherits. The other end is in a message, so no process has it.
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	if err := errors.Join(unix.Sendmsg(pair[0], []byte{0}, unix.UnixRights(int(writer.Fd())), nil, 0), writer.Close()); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", "while :; do sleep .02 & sleep .001; done")
	cmd.Stdin = reader
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	reader.Close()
	t.Cleanup(func() {
		_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL)
		_ = cmd.Wait()
	})
	for range 20 {
		if f, refused := find(inspect(t, engine.Tree{Pid: cmd.Process.Pid}, adopted()).Findings, "pipes", workerapi.NoGo); refused {
			t.Fatalf("%+v", f)
		}
	}
}
