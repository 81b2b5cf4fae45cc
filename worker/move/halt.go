//go:build halts

package move

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/worker/move/rules"
)

// haltsDir is where a test creates and reads a named pipe called ROLE.OP.
const haltsDir = "/run/drover-halts"

// halt pauses before op if a test has created a pipe for it. It writes one byte and continues when the test's end is
// closed. A pipe without a reader has no effect, and each pipe halts once.
func (s *session) halt(op rules.Op) {
	at := filepath.Join(haltsDir, string(s.req.Role)+"."+op.String())
	fd, err := unix.Open(at, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	_ = os.Remove(at)
	if _, err := unix.Write(fd, []byte{'.'}); err != nil {
		return
	}
	s.log.Info("halted", "op", op.String())
	for { // until the pipe has no reader any more
		p := []unix.PollFd{{Fd: int32(fd)}}
		if n, err := unix.Poll(p, -1); n > 0 || err != unix.EINTR {
			return
		}
	}
}
