package keeper

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestServersAreThoseOfTheFile(t *testing.T) {
	for _, c := range []struct{ file, want string }{
		{"", "[127.0.0.1:53]"},
		{"search example.com\nnameserver 127.0.0.53\noptions edns0 trust-ad\n", "[127.0.0.53:53]"},
		{"# nameserver 10.0.0.9\nnameserver\nnameserver x\n nameserver 10.0.0.1 # ours\nnameserver fe80::1%lo", "[10.0.0.1:53 [fe80::1%lo]:53]"},
		{"nameserver 10.0.0.1\nnameserver 10.0.0.2\nnameserver 10.0.0.3\nnameserver 10.0.0.4\n", "[10.0.0.1:53 10.0.0.2:53 10.0.0.3:53]"},
	} {
		file := filepath.Join(t.TempDir(), "resolv.conf")
		if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(servers(file)); got != c.want {
			t.Errorf("%q: %s, want %s", c.file, got, c.want)
		}
	}
	if got := fmt.Sprint(servers("/does/not/exist")); got != "[127.0.0.1:53]" {
		t.Errorf("without a file: %s", got)
	}
}

// question has the length of a header, and more.
const question = "id\x01\x00 of a question"

// ask forwards to servers and returns what comes back for the question, by UDP and by TCP.
func ask(t *testing.T, all ...netip.AddrPort) (udp, tcp string) {
	t.Helper()
	f := &dnsForwarder{udp: listenUDP(t), servers: func() []netip.AddrPort { return all }}
	var err error
	if f.tcp, err = net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}); err != nil {
		t.Fatal(err)
	}
	f.start()
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	answers := map[string]string{}
	for _, at := range []net.Addr{f.udp.LocalAddr(), f.tcp.Addr()} {
		c, err := net.Dial(at.Network(), at.String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := c.Write([]byte(question)); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 100)
		n, err := c.Read(b)
		if err != nil && at.Network() == "udp" {
			t.Fatal(err)
		}
		answers[at.Network()] = string(b[:n])
	}
	return answers["udp"], answers["tcp"]
}

func listenUDP(t *testing.T) *net.UDPConn {
	t.Helper()
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// server answers by both protocols at one port, by UDP to another question first.
func server(t *testing.T) netip.AddrPort {
	t.Helper()
	for {
		udp := listenUDP(t)
		at := udp.LocalAddr().(*net.UDPAddr).AddrPort()
		tcp, err := net.Listen("tcp", at.String())
		if err != nil { // the port is taken there
			udp.Close()
			continue
		}
		t.Cleanup(func() { udp.Close(); tcp.Close() })
		go func() {
			b := make([]byte, 100)
			for {
				n, from, err := udp.ReadFromUDPAddrPort(b)
				if err != nil {
					return
				}
				_, _ = udp.WriteToUDPAddrPort([]byte("another's answer"), from)
				_, _ = udp.WriteToUDPAddrPort(slices.Concat(b[:n], []byte(", answered")), from)
			}
		}()
		go func() {
			for {
				c, err := tcp.Accept()
				if err != nil {
					return
				}
				b := make([]byte, 100)
				n, _ := c.Read(b)
				_, _ = c.Write(slices.Concat(b[:n], []byte(", answered")))
				c.Close()
			}
		}()
		return at
	}
}

func TestTheFirstServerThatIsThereAnswers(t *testing.T) {
	nobody := netip.MustParseAddrPort("127.0.0.1:1")
	udp, tcp := ask(t, nobody, server(t))
	if want := question + ", answered"; udp != want || tcp != want {
		t.Errorf("answers: %q, %q", udp, tcp)
	}
	udp, tcp = ask(t, nobody)
	if want := "id\x81\x82" + question[4:]; udp != want || tcp != "" {
		t.Errorf("without a server: %q, %q", udp, tcp)
	}
}
