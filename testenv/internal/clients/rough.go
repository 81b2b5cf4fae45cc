package clients

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"drover/internal/wait"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

// EchoServer is a Python program that speaks Echo on port 7000. Its first lines say more.
//
//go:embed echo.py
var EchoServer string

// Family is a Python program with many threads and forks that check their own state. Its first lines say more.
//
//go:embed family.py
var Family string

// FamilyThreads and FamilyForks count its plain tasks, apart from the first thread of each process.
const FamilyThreads, FamilyForks = 22, 16

// Echo is the protocol of EchoServer.
var Echo = Protocol{"ping\n", "ping\n"}

// Churn opens, uses and closes one connection after the other on each of n goroutines. stop returns the first failure of
// each.
func Churn(from *host.Host, address string, p Protocol, n int) (stop func() error) {
	const pause = 5 * time.Millisecond
	over, end := context.WithCancel(context.Background())
	failed := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			for failed[i] == nil && wait.Sleep(over, pause) {
				ctx, cancel := context.WithTimeout(context.Background(), hosttest.Patience)
				var c *Clients
				if c, failed[i] = Connect(ctx, from, address, p, 1); c != nil {
					c.Close()
				}
				cancel()
			}
		})
	}
	return func() error {
		end()
		all.Wait()
		return errors.Join(failed...)
	}
}

// Clog writes to an echo without reading, until the queues of both directions are full. drain reads it all back, and
// compares it.
func Clog(conn net.Conn) (drain func() error, err error) {
	const stalled = 100 * time.Millisecond // if the machine is busy, the queues are only less full
	pattern := make([]byte, 251*256)
	for i := range pattern {
		pattern[i] = byte(i % 251)
	}
	sent := 0
	for err == nil {
		n := 0
		if err = conn.SetDeadline(time.Now().Add(stalled)); err == nil {
			n, err = conn.Write(pattern)
		}
		sent += n
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, err
	}
	return func() error {
		got := make([]byte, len(pattern))
		for left := sent; left > 0; left -= len(got) {
			got = got[:min(left, len(got))]
			err := conn.SetDeadline(time.Now().Add(hosttest.Patience))
			if err == nil {
				_, err = io.ReadFull(conn, got)
			}
			if err != nil || !bytes.Equal(got, pattern[:len(got)]) {
				return fmt.Errorf("the last %d of %d bytes have not come back as they were: %w", left, sent, err)
			}
		}
		return nil
	}, nil
}
