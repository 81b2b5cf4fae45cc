package sockets

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/sockopt"
)

func pairsMust(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// treeWith returns a tree that has these sockets.
func treeWith(t *testing.T, name string, sockets ...*os.File) PairedTree {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sleep", "600")
	cmd.ExtraFiles = sockets
	pairsMust(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return PairedTree{Name: name, Pids: []int{cmd.Process.Pid}}
}

func file(t *testing.T, fd int, err error) *os.File {
	t.Helper()
	pairsMust(t, err)
	f := os.NewFile(uintptr(fd), "socket")
	t.Cleanup(func() { f.Close() })
	return f
}

// calling returns a listener, and a client that it has not accepted.
func calling(t *testing.T, name string) (listener, client *os.File) {
	t.Helper()
	socket := func() *os.File {
		fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		return file(t, fd, err)
	}
	listener, client = socket(), socket()
	at := &unix.SockaddrUnix{Name: name}
	pairsMust(t, errors.Join(unix.Bind(int(listener.Fd()), at), unix.Listen(int(listener.Fd()), 9), unix.Connect(int(client.Fd()), at)))
	return listener, client
}

func TestAConnectionIsMadeAnewAsItWas(t *testing.T) {
	for _, name := range []string{filepath.Join(t.TempDir(), "s"), "@drover-pairs-" + strconv.Itoa(os.Getpid())} {
		listener, client := calling(t, name)
		fd, _, err := unix.Accept4(int(listener.Fd()), unix.SOCK_CLOEXEC)
		server := file(t, fd, err)
		listener.Close()
		pairsMust(t, errors.Join(unix.Shutdown(fd, unix.SHUT_WR), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, 5000)))
		inspect := func(server, client *os.File) (a, b PairEnd) {
			sight := InspectPairs([]PairedTree{treeWith(t, "server", server), treeWith(t, "client", client)})
			served, err1 := sight.Ends("server")
			called, err2 := sight.Ends("client")
			if len(served) != 1 || len(called) != 1 {
				t.Fatalf("the ends are %v and %v: %v, %v", served, called, err1, err2)
			}
			return served[0], called[0]
		}
		a, b := inspect(server, client)
		a.PeerUser = sockopt.User{UID: 33, GID: 34, Groups: []int{35, 36}}
		made, err := ConnectPairs([]ArrivedPairs{{Ends: []PairEnd{a}, queues: map[uint32][][]byte{a.Inode: {[]byte("un"), []byte("read")}}}, {Ends: []PairEnd{b}}})
		pairsMust(t, err)
		defer made[a.Inode].Close()
		defer made[b.Inode].Close()
		c, d := inspect(made[a.Inode], made[b.Inode])
		c.Inode, c.Peer, d.Inode, d.Peer = a.Inode, a.Peer, b.Inode, b.Peer
		if !reflect.DeepEqual([]PairEnd{a, b}, []PairEnd{c, d}) || string(c.Name) != name {
			t.Errorf("the ends were\n%v\nand are\n%v", []PairEnd{a, b}, []PairEnd{c, d})
		}
		got := make([]byte, 9)
		if n, err := made[a.Inode].Read(got); string(got[:n]) != "unread" {
			t.Errorf("the server reads %q: %v", got[:n], err)
		}
		if _, err := ConnectPairs([]ArrivedPairs{{Ends: []PairEnd{a}}}); err == nil {
			t.Error("one end alone is connected")
		}
	}
}

func TestAClientFreezesBeforeTheServerThatHasNotAcceptedIt(t *testing.T) {
	app, web := calling(t, filepath.Join(t.TempDir(), "app"))
	db, query := calling(t, filepath.Join(t.TempDir(), "db"))
	sight := InspectPairs([]PairedTree{treeWith(t, "web", web), treeWith(t, "app", app, query), treeWith(t, "db", db)})
	if _, err := sight.Ends("app"); !errors.Is(err, engine.ErrMoment) {
		t.Errorf("with a connection in its backlog: %v", err)
	}
	var o FreezeOrder
	if o.Learn(sight); !o.Staged() || !o.First("web") || o.First("app") || o.First("db") {
		t.Errorf("the order is %+v", o)
	}
}
