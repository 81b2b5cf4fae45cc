package programs

import (
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// touchy has what a look can harm, and what is easily taken for immovable. SIGIO would end it. Whenever a file is made
// in the directory that it watches, it says that file's name and whether all is as it was.
const touchy = `
import ctypes, fcntl, os, signal, socket, termios
signal.signal(signal.SIGHUP, signal.SIG_IGN)
if os.fork():
    os.wait()
    os._exit(1)
os.setsid()
master, slave = os.openpty()
fcntl.ioctl(slave, termios.TIOCSCTTY, 0)
tty = os.open("/dev/tty", os.O_RDWR)
gone, hung = os.openpty()
os.close(gone)
raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_SCTP)
leased = os.open("/mnt/leased", os.O_RDWR | os.O_CREAT)
os.write(leased, b"x" * 4096)
os.lseek(leased, 7, os.SEEK_SET)
fcntl.fcntl(leased, fcntl.F_SETLEASE, fcntl.F_WRLCK)
os.makedirs("/mnt/a/inbox")
libc, IN_CREATE = ctypes.CDLL(None), 0x100
events = libc.inotify_init()
for name in b"/mnt", b"/mnt/a/inbox":
    assert libc.inotify_add_watch(events, name, IN_CREATE) > 0
print("ready", flush=True)
while True:
    name = os.read(events, 4096)[16:].rstrip(b"\0").decode()
    os.write(tty, b"t")
    state = (fcntl.fcntl(leased, fcntl.F_GETLEASE), os.lseek(leased, 0, os.SEEK_CUR), os.pread(leased, 9000, 0),
        os.read(master, 1), os.read(hung, 1), raw.getsockopt(socket.SOL_SOCKET, socket.SO_PROTOCOL))
    print(name, "whole" if state == (fcntl.F_WRLCK, 7, b"x" * 4096, b"t", b"", socket.IPPROTO_SCTP) else state, flush=True)
`

// The hosts' roots are overlays, and so is this volume.
func touchyStateMoves(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "touchy", "--host", "alpha", "--volume", "/srv/touchy:/mnt", "--", "python3", "-c", touchy)
	says := func(words string) (said string) {
		t.Helper()
		hosttest.Eventually(t, "it says "+words, func() bool {
			said = output(t, s, "touchy")
			return strings.Contains(said, words) || s.Workload(t, "touchy").Status.Pid == 0
		})
		return said
	}
	whole := func(on *cluster.Member, after string) {
		t.Helper()
		hosttest.Run(t, on.Host, "touch", "/srv/touchy/a/inbox/"+after)
		if said := says(after); !strings.Contains(said, after+" whole") {
			t.Fatalf("after the %s it says:\n%s", after, said)
		}
	}
	says("ready")
	s.Do(t, "doctor", "touchy", "--to", "beta")
	whole(s.Alpha, "doctor")
	s.Move(t, "touchy", "beta")
	whole(s.Beta, "move")
	s.Move(t, "touchy", "alpha")
	whole(s.Alpha, "return")
	s.Do(t, "checkpoint", "touchy", "--dir", "/var/tmp/touchy")
	whole(s.Alpha, "checkpoint")
	s.Do(t, "rm", "--force", "touchy")
	on(t, s.Alpha, "rm -r /var/tmp/touchy")
}
