package osfile

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func passMust(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func pair(t *testing.T) (ends [2]*net.UnixConn) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	passMust(t, err)
	for i, f := range (Packet{FDs: fds[:]}).Files() {
		c, err := net.FileConn(f)
		passMust(t, errors.Join(err, f.Close()))
		t.Cleanup(func() { c.Close() })
		ends[i] = c.(*net.UnixConn)
	}
	return ends
}

func TestAPacketArrivesWholeOrIsMarkedTruncated(t *testing.T) {
	ends := pair(t)
	dir, err := os.Open(t.TempDir())
	passMust(t, err)
	defer dir.Close()
	sent, err := dir.Stat()
	passMust(t, err)
	for _, c := range []struct {
		data      string
		files     int
		truncated bool
	}{{"ab", 0, false}, {"ab", 2, false}, {"abc", 1, true}, {"ab", 3, true}} {
		passMust(t, SendFiles(ends[0], []byte(c.data), slices.Repeat([]*os.File{dir}, c.files)...))
		p, err := ReceiveFDs(ends[1], make([]byte, 2), 2)
		passMust(t, err)
		if string(p.Data) != "ab" || len(p.FDs) != min(c.files, 2) || p.Truncated != c.truncated {
			t.Errorf("sent %+v, got %+v", c, p)
		}
		for _, f := range p.Files() {
			got, err := f.Stat()
			passMust(t, err)
			if flags, _ := unix.FcntlInt(f.Fd(), unix.F_GETFD, 0); flags != unix.FD_CLOEXEC || !os.SameFile(got, sent) {
				t.Errorf("got %v with flags %#x", got, flags)
			}
			f.Close()
		}
	}
}

func TestTrySendDoesNotWaitForAReader(t *testing.T) {
	ends := pair(t)
	var err error
	for err == nil {
		err = TrySendFDs(ends[0], make([]byte, 1024))
	}
	if !errors.Is(err, unix.EAGAIN) {
		t.Errorf("got %v", err)
	}
}

func TestALastPacketArrivesAlthoughItsSenderLeftOneUnread(t *testing.T) {
	ends := pair(t)
	passMust(t, errors.Join(SendFDs(ends[0], []byte("cancel")), SendFDs(ends[1], []byte("done")), ends[1].Close()))
	if p, err := ReceiveFDs(ends[0], make([]byte, 8), 1); err != nil || string(p.Data) != "done" {
		t.Errorf("%q has come: %v", p.Data, err)
	}
}

// An empty packet reads as EOF, as does a race that the kernel loses with the other end's closing.
func TestAnEndThatIsToldEarlyLosesNoPacket(t *testing.T) {
	for name, read := range map[string]func(*net.UnixConn, []byte) (int, error){
		"Read": func(c *net.UnixConn, b []byte) (int, error) { return ReadMessage(c, b) },
		"Receive": func(c *net.UnixConn, b []byte) (int, error) {
			p, err := ReceiveFDs(c, b, 1)
			return len(p.Data), err
		},
	} {
		ends, b := pair(t), make([]byte, 2)
		passMust(t, errors.Join(SendFDs(ends[0], nil), SendFDs(ends[0], []byte("a")), ends[0].Close()))
		if n, err := read(ends[1], b); n != 1 || err != nil {
			t.Errorf("%s of the last packet: %d bytes, %v", name, n, err)
		}
		if _, err := read(ends[1], b); !errors.Is(err, io.EOF) {
			t.Errorf("%s after it: %v", name, err)
		}
	}
}
