// Command nameserver answers every IPv4 DNS query with one address, over UDP and TCP. In client mode it queries
// repeatedly, like a program that has read resolv.conf once, and looks up its own host name.
package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

func main() {
	at := flag.String("listen", "127.0.0.53:53", "address to answer at")
	says := flag.String("says", "192.0.2.1", "the address of every name")
	ask := flag.String("ask", "", "name server to ask for app.example.com, instead, by either protocol in turn")
	flag.Parse()
	if *ask != "" {
		askFor("app.example.com", *ask)
	}
	fmt.Fprintln(os.Stderr, serve(*at, netip.MustParseAddr(*says)))
	os.Exit(1)
}

func askFor(name, server string) {
	for n := 0; ; n++ {
		protocol := []string{"udp", "tcp"}[n%2]
		r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, protocol, server)
		}}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		found, err := r.LookupNetIP(ctx, "ip4", name+".")
		cancel()
		fmt.Println(protocol, found, err)
		self, err := os.Hostname()
		if err == nil {
			own, err := net.LookupHost(self)
			fmt.Println("myself", own, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func serve(at string, says netip.Addr) error {
	datagrams, err := net.ListenPacket("udp4", at)
	if err != nil {
		return err
	}
	connections, err := net.Listen("tcp4", at)
	if err != nil {
		return err
	}
	go func() {
		for {
			c, err := connections.Accept()
			if err != nil {
				return
			}
			go overTCP(c, says)
		}
	}()
	b := make([]byte, 1500)
	for {
		n, from, err := datagrams.ReadFrom(b)
		if err != nil {
			return err
		}
		if a, err := answer(b[:n], says); err == nil {
			_, _ = datagrams.WriteTo(a, from)
		}
	}
}

// overTCP answers one question: each message has its length before it.
func overTCP(c net.Conn, says netip.Addr) {
	defer c.Close()
	var length [2]byte
	if _, err := io.ReadFull(c, length[:]); err != nil {
		return
	}
	b := make([]byte, binary.BigEndian.Uint16(length[:]))
	if _, err := io.ReadFull(c, b); err != nil {
		return
	}
	if a, err := answer(b, says); err == nil {
		_, _ = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(a))), a...))
	}
}

func answer(question []byte, says netip.Addr) ([]byte, error) {
	var p dnsmessage.Parser
	h, err := p.Start(question)
	if err != nil {
		return nil, err
	}
	q, err := p.Question()
	if err != nil {
		return nil, err
	}
	m := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: h.ID, Response: true, RecursionDesired: true, RecursionAvailable: true},
		Questions: []dnsmessage.Question{q},
	}
	if q.Type == dnsmessage.TypeA {
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class, TTL: 1}, Body: &dnsmessage.AResource{A: says.As4()},
		}}
	}
	return m.Pack()
}
