package network

import (
	"net"
	"strings"
	"testing"
	"time"
)

// TestLookupsOnLoopbackComeToTheForwarder: so do those for 127.0.0.53 when a name server in the workload has port 53 of all addresses. It gets the rest.
func TestLookupsOnLoopbackComeToTheForwarder(t *testing.T) {
	l := newLAN(t)
	l.namespace("tree")
	ns := l.path("tree")
	for range 2 { // as when a keeper has died
		udp, tcp, err := ListenForNames(ns)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { udp.Close(); tcp.Close() }()
		reflect(udp, "forwarder")
		greet(tcp, "forwarder")
		asked := func(address, want string) {
			t.Helper()
			for _, network := range []string{"udp", "tcp"} {
				if got := answerOf(t, ns, network, address); got != want {
					t.Errorf("%s %s is answered by %q, want %q", network, address, got, want)
				}
			}
		}
		asked("127.0.0.53:53", "forwarder")
		asked("127.0.0.1:53", "forwarder")

		own := l.listen(ns, "0.0.0.0:53")
		greet(own, "own")
		var ownUDP *net.UDPConn
		l.in("tree", func() (err error) {
			ownUDP, err = net.ListenUDP("udp4", &net.UDPAddr{Port: 53})
			return err
		})
		reflect(ownUDP, "own")
		asked("127.0.0.53:53", "forwarder")
		asked("127.0.0.1:53", "own")
		own.Close()
		ownUDP.Close()
		udp.Close()
		tcp.Close()
	}
}

// reflect answers each datagram with a word, from the address that it came to.
func reflect(c *net.UDPConn, word string) {
	go func() {
		b, control := make([]byte, 100), make([]byte, 100)
		for {
			_, n, _, from, err := c.ReadMsgUDPAddrPort(b, control)
			if err != nil {
				return
			}
			_, _, _ = c.WriteMsgUDPAddrPort([]byte(word), control[:n], from)
		}
	}()
}

// greet says a word to each connection, and closes it.
func greet(ln net.Listener, word string) {
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte(word))
			c.Close()
		}
	}()
}

func answerOf(t *testing.T, ns, network, address string) string {
	t.Helper()
	b := make([]byte, 100)
	var c net.Conn
	err := within(ns, func() (err error) {
		d := net.Dialer{Timeout: time.Minute, FallbackDelay: -1}
		c, err = d.Dial(network, address)
		return err
	})
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if network == "udp" {
		if _, err := c.Write([]byte("?")); err != nil {
			return err.Error()
		}
	}
	n, err := c.Read(b)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(b[:n]))
}
