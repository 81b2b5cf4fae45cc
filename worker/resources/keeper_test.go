package resources

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	"drover/worker/records"
)

func TestNoKeeperStartsWhileTheOneBeforeItIsAwaited(t *testing.T) {
	fatal := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(t.TempDir()) // the path of a socket is short
	h := &Host{RunDir: "."}
	dir := string(h.KeeperDir("db"))
	fatal(os.MkdirAll(dir, 0o700))
	alive, err := os.Create(filepath.Join(dir, "lock"))
	fatal(err)
	defer alive.Close()
	fatal(unix.Flock(int(alive.Fd()), unix.LOCK_EX))
	socket, err := net.Listen("unixpacket", filepath.Join(dir, "socket"))
	fatal(err)
	defer socket.Close()

	quit, spawned := make(chan error, 1), make(chan error, 1)
	go func() { quit <- h.QuitKeeper(t.Context(), "db") }()
	call, err := socket.Accept()
	fatal(err)
	call.Close()
	go func() { // with a root that cannot be made, it ends as soon as it may begin
		_, err := h.Spawn(t.Context(), workload.Spec{Name: "db"}, records.Place{Root: filepath.Join(alive.Name(), "root")})
		spawned <- err
	}()
	select {
	case <-spawned:
		t.Fatal("a keeper was started, and its lock would be taken for the old one's")
	case <-time.After(100 * time.Millisecond): // for what must not happen
	}
	alive.Close()
	fatal(<-quit)
	<-spawned
}
