// Tally is an idle server that counts requests twice, in its memory and in a file:
//
//	tally PORT FILE [NEXT]
//
// The line "+" counts, and any other only asks. The answer has both counts, so it tells a restart from a move. With the
// FILE "-", the second count stays 0.
//
// NEXT is the address of another tally, which gets every line too, and whose answer is appended. Only a line that asks
// opens a new connection to it, so counting fails if that connection breaks.
package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

type tally struct {
	file *os.File // nil without one
	next string

	mu     sync.Mutex
	count  int
	toNext net.Conn
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "tally:", err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	if len(args) < 2 {
		return errors.New("usage: tally PORT FILE [NEXT]")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var t tally
	if len(args) > 2 {
		t.next = args[2]
	}
	if args[1] != "-" {
		if t.file, err = os.OpenFile(args[1], os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644); err != nil {
			return err
		}
	}
	var plain net.ListenConfig
	plain.SetMultipathTCP(false) // CRIU cannot dump it
	l, err := plain.Listen(ctx, "tcp4", ":"+args[0])
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { l.Close() })
	for ctx.Err() == nil {
		if conn, err := l.Accept(); err == nil {
			go t.serve(conn)
		}
	}
	return nil
}

func (t *tally) serve(conn net.Conn) {
	defer conn.Close()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		said, err := t.answer(lines.Text())
		if err != nil {
			fmt.Fprintln(os.Stderr, "tally:", err)
			return
		}
		fmt.Fprint(conn, said)
	}
}

func (t *tally) answer(line string) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if line == "+" {
		t.count++
	}
	stored, err := t.store(line)
	if err != nil {
		return "", err
	}
	rest, err := t.forward(line)
	return fmt.Sprintf("memory=%d file=%d %s", t.count, stored, rest), err
}

// store counts a line in the open file, and returns the count of the file that now has its name.
func (t *tally) store(line string) (int, error) {
	if t.file == nil {
		return 0, nil
	}
	if line == "+" {
		if _, err := io.WriteString(t.file, line); err != nil {
			return 0, err
		}
	}
	all, err := os.ReadFile(t.file.Name())
	return bytes.Count(all, []byte("+")), errors.Join(err, t.file.Sync())
}

// forward returns the next tally's answer, or an empty line if there is no next.
func (t *tally) forward(line string) (said string, err error) {
	if t.next == "" {
		return "\n", nil
	}
	if t.toNext == nil || line != "+" {
		if t.toNext != nil {
			t.toNext.Close()
		}
		if t.toNext, err = net.DialTimeout("tcp4", t.next, 5*time.Second); err != nil {
			return "", err
		}
	}
	fmt.Fprintln(t.toNext, line)
	return bufio.NewReader(t.toNext).ReadString('\n')
}
