package channel

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// tcpPair returns both ends of a loopback connection.
func tcpPair(t *testing.T) (near, far *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close() })
	if far, err = l.AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	return near, far
}

// fill writes until the socket takes no more.
func fill(c net.Conn) {
	for err := error(nil); err == nil; {
		_ = c.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		_, err = c.Write(make([]byte, 256<<10))
	}
}

func backlogOf(c net.Conn) (int, bool) { return (&Conn{under: &Watched{Conn: c}}).Backlog() }

func TestBytesThatTheNetworkHasNotDeliveredAreABacklog(t *testing.T) {
	near, far := tcpPair(t)
	if n, known := backlogOf(near); n != 0 || !known {
		t.Errorf("an idle connection has a backlog of %d (known: %t)", n, known)
	}
	raw, err := far.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	_ = raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &dropAll})
	})
	if err != nil {
		t.Fatal(err)
	}
	fill(near)
	if n, known := backlogOf(near); n < 64<<10 || !known {
		t.Errorf("nothing arrives, and the backlog is %d (known: %t)", n, known)
	}
}

func TestBytesThatThePeerDoesNotReadAreNoBacklog(t *testing.T) {
	near, _ := tcpPair(t)
	fill(near)
	if n, known := backlogOf(near); n != 0 || !known {
		t.Errorf("the backlog is %d (known: %t)", n, known)
	}
}

func TestOnlyTCPHasAKnownBacklog(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	if _, known := backlogOf(near); known {
		t.Error("a pipe's backlog is known")
	}
}
