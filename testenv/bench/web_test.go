package bench

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"drover/internal/wait"
	"drover/testenv/bench/report"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

var (
	//go:embed Wide.java
	javaSource []byte
	//go:embed nginx.conf
	nginxSource []byte
)

// Where those lie on the hosts.
const (
	javaProgram = "/usr/local/lib/Wide.java"
	nginxConfig = "/usr/local/lib/nginx.conf"
)

// webClients has the programs that serve HTTP, with how many connections each gets.
var webClients = map[string]int{report.JVM: 1, report.Nginx: 10_000}

// webLoad holds connections to a web server. It asks over the first, and notices how long that is silent.
type webLoad struct {
	conns []net.Conn
	end   context.CancelFunc
	asked chan error

	mu       sync.Mutex
	answered time.Time
	longest  time.Duration
}

func loadWeb(b *testing.B, client *host.Host, address string, connections int) *webLoad {
	b.Helper()
	ctx, end := context.WithCancel(b.Context())
	l := &webLoad{end: end, asked: make(chan error, 1)}
	connect := func() error {
		conn, err := client.Dial(ctx, "tcp", address+":80")
		if err != nil {
			return err
		}
		l.conns = append(l.conns, conn)
		return askWeb(conn)
	}
	hosttest.Eventually(b, "the web server answers", func() bool { return connect() == nil })
	for len(l.conns) < connections {
		if err := connect(); err != nil {
			b.Fatal(err)
		}
	}
	l.answered = time.Now()
	go func() { l.asked <- l.probe(ctx) }()
	return l
}

func askWeb(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(hosttest.Patience)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: bench\r\n\r\n"); err != nil {
		return err
	}
	answer, err := http.ReadResponse(bufio.NewReaderSize(conn, 256), nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusNoContent {
		return fmt.Errorf("it answers %s", answer.Status)
	}
	return nil
}

func (l *webLoad) probe(ctx context.Context) error {
	for wait.Sleep(ctx, probeEvery) {
		if err := askWeb(l.conns[0]); err != nil {
			return err
		}
		l.mu.Lock()
		l.longest, l.answered = max(l.longest, time.Since(l.answered)), time.Now()
		l.mu.Unlock()
	}
	return nil
}

func (l *webLoad) ops() int64 { return 0 }

func (l *webLoad) mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.longest = 0
}

func (l *webLoad) gap(ctx context.Context) (time.Duration, error) {
	for since := time.Now(); wait.Sleep(ctx, probeEvery); {
		l.mu.Lock()
		answered, longest := l.answered, l.longest
		l.mu.Unlock()
		if answered.After(since) {
			return longest, nil
		}
	}
	return 0, fmt.Errorf("the web server answers no more: %w", ctx.Err())
}

// stop asks once over every connection, which must all have survived.
func (l *webLoad) stop() error {
	l.end()
	err := <-l.asked
	for _, conn := range l.conns {
		if err == nil {
			err = askWeb(conn)
		}
		err = errors.Join(err, conn.Close())
	}
	return err
}
