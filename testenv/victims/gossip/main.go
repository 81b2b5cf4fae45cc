// Command gossip counts, sends its count to peers in datagrams and remembers the highest count from each. When a
// per-host link shows that it has moved, it prints its state from just before:
//
//	{"host":"beta","count":812,"heard":{"web":790}}
//
// If several instances are restored to the same instant, none may have heard a count higher than its peer's own.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"time"

	"drover/testenv/victims/vital"
)

// Report is the program's state on arrival at a host.
type Report struct {
	Host  string            `json:"host"`
	Count uint64            `json:"count"`
	Heard map[string]uint64 `json:"heard"`
}

// word is a datagram.
type word struct {
	Name  string `json:"name"`
	Count uint64 `json:"count"`
}

func main() {
	name := flag.String("name", "", "its own")
	listen := flag.String("listen", "", "UDP address at which it hears others")
	host := flag.String("host", "/boot/host-name", "symbolic link to the host's name")
	pause := flag.Duration("pause", 500*time.Microsecond, "between two counts")
	lasts := flag.Duration("for", 0, "how long to count; 0 is until a signal")
	var to []*net.UDPAddr
	flag.Func("to", "UDP address of another; may be repeated", func(text string) error {
		a, err := net.ResolveUDPAddr("udp4", text)
		to = append(to, a)
		return err
	})
	flag.Parse()
	at, err := net.ResolveUDPAddr("udp4", *listen)
	if err != nil {
		vital.Exit(err, 0)
	}
	conn, err := net.ListenUDP("udp4", at)
	if err != nil {
		vital.Exit(err, 0)
	}
	g := &gossip{name: *name, link: *host, conn: conn, to: to, now: Report{Heard: map[string]uint64{}}}
	vital.Exit(g.run(*pause, *lasts), 0)
}

type gossip struct {
	name string
	link string
	conn *net.UDPConn
	to   []*net.UDPAddr
	now  Report
}

func (g *gossip) run(pause, lasts time.Duration) error {
	ctx, stop := vital.Until(lasts)
	defer stop()
	b := make([]byte, 1500)
	for due := time.Now().Add(pause); ctx.Err() == nil; {
		if err := g.conn.SetReadDeadline(due); err != nil {
			return err
		}
		n, err := g.conn.Read(b)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if err := g.look(); err != nil { // before it counts, or learns what was sent from a new host
			return err
		}
		var w word
		if n > 0 && json.Unmarshal(b[:n], &w) == nil {
			g.now.Heard[w.Name] = max(g.now.Heard[w.Name], w.Count)
		}
		if err == nil { // an answer to each word would keep a processor busy
			continue
		}
		g.now.Count, due = g.now.Count+1, time.Now().Add(pause)
		text, err := json.Marshal(word{g.name, g.now.Count})
		if err != nil {
			return err
		}
		for _, other := range g.to {
			_, _ = g.conn.WriteToUDP(text, other) // who is not there hears nothing
		}
	}
	return nil
}

// look says what it knows if the host is another one than before.
func (g *gossip) look() error {
	host, err := os.Readlink(g.link)
	if err != nil {
		return err
	}
	if host == g.now.Host {
		return nil
	}
	g.now.Host = host
	line, err := json.Marshal(g.now)
	if err == nil {
		_, err = fmt.Println(string(line))
	}
	return err
}
