// Ledger is a server that syncs each line to a file before it acknowledges it, or a proxy in front of one:
//
//	ledger NAME [IP]:PORT FILE
//	ledger NAME [IP]:PORT --to ADDRESS
//
// It answers a line with the same line, and "?" with all the lines of the file, separated by spaces. Its process name is
// L.NAME.COUNT, and the count rises while it executes. W takes the place of L once a freeze has ended its sleep.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func init() { runtime.LockOSThread() } // the process has the name of its first thread

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "ledger:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 3 {
		return errors.New("usage: ledger NAME [IP]:PORT FILE, or ledger NAME [IP]:PORT --to ADDRESS")
	}
	ends := make(chan os.Signal, 1)
	signal.Notify(ends, unix.SIGTERM)
	answer := (&proxy{to: args[len(args)-1]}).answer
	if args[2] != "--to" {
		f, err := os.OpenFile(args[2], os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		if err != nil {
			return err
		}
		answer = book{f}.answer
	}
	var plain net.ListenConfig
	plain.SetMultipathTCP(false) // CRIU cannot dump it
	l, err := plain.Listen(context.Background(), "tcp4", args[1])
	if err != nil {
		return err
	}
	go serve(l, answer)
	var woken atomic.Bool
	go func() { sleep(); woken.Store(true) }()
	for count, tick := 0, time.Tick(50*time.Millisecond); ; count++ {
		name := fmt.Appendf(nil, "L.%s.%d\x00", args[0], count%1e6)
		if woken.Load() {
			name[0] = 'W'
		}
		if err := unix.Prctl(unix.PR_SET_NAME, uintptr(unsafe.Pointer(&name[0])), 0, 0, 0); err != nil {
			return err
		}
		select {
		case <-tick:
		case <-ends:
			return nil
		}
	}
}

// sleep sleeps for a year in a thread that takes no signal.
func sleep() {
	runtime.LockOSThread()
	var all unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = math.MaxUint64
	}
	_ = unix.PthreadSigmask(unix.SIG_BLOCK, &all, nil) // the arguments are valid
	_ = unix.Nanosleep(&unix.Timespec{Sec: 365 * 24 * 3600}, nil)
}

// serve answers one line at a time, and closes a connection whose line it cannot answer.
func serve(l net.Listener, answer func(line string) (string, error)) {
	var turn sync.Mutex
	for {
		conn, err := l.Accept()
		if err != nil {
			continue
		}
		go func() {
			defer conn.Close()
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				turn.Lock()
				said, err := answer(lines.Text())
				turn.Unlock()
				if err != nil {
					return
				}
				fmt.Fprintln(conn, said)
			}
		}()
	}
}

type book struct{ file *os.File }

func (b book) answer(line string) (string, error) {
	if line == "?" {
		all, err := os.ReadFile(b.file.Name())
		return strings.ReplaceAll(string(all), "\n", " "), err
	}
	// A test plays a full disk by a limit on the worker. A tree that has inherited it would take it along for ever.
	_ = unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY})
	if _, err := fmt.Fprintln(b.file, line); err != nil {
		return "", err
	}
	return line, b.file.Sync()
}

// proxy keeps one connection to its server, and opens another after an error.
type proxy struct {
	to      string
	conn    net.Conn
	answers *bufio.Reader
}

func (p *proxy) answer(line string) (said string, err error) {
	if p.conn == nil {
		if p.conn, err = net.DialTimeout("tcp4", p.to, time.Second); err != nil {
			return "", err
		}
		p.answers = bufio.NewReader(p.conn)
	}
	_ = p.conn.SetDeadline(time.Now().Add(5 * time.Second)) // if it fails, so does the read
	fmt.Fprintln(p.conn, line)
	if said, err = p.answers.ReadString('\n'); err != nil {
		p.conn.Close()
		p.conn = nil
	}
	return strings.TrimSuffix(said, "\n"), err
}
