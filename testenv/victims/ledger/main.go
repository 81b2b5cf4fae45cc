// Ledger is a server that keeps the lines that it gets:
//
//	ledger NAME [IP]:PORT FILE            syncs each line to the file before it acknowledges it
//	ledger NAME [IP]:PORT --memory        keeps them only in memory
//	ledger NAME [IP]:PORT --save FILE     saves them at SIGTERM, and like redis goes on if it cannot
//	ledger NAME [IP]:PORT --to ADDRESS    is a proxy in front of another
//	ledger --has ADDRESS LINE             fails unless the ledger there has the line
//
// With --family before NAME it has 16 sleeping threads, and two forks that must count each line before it is answered.
// With --ring before that, an io_uring must count it too, and the listener is Go's usual one, with MPTCP.
//
// It answers a line with the same line, "?" with all its lines, separated by spaces, and "!" with its name. Its process
// name is L.NAME.COUNT, and the count rises while it executes. W takes the place of L once a freeze has ended its sleep.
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
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/testenv/victims/vital"
)

func init() { runtime.LockOSThread() } // the process has the name of its first thread

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "ledger:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	sleepers, forkCount, hasRing := 1, 0, len(args) > 0 && args[0] == "--ring"
	if hasRing {
		args = args[1:]
	}
	if len(args) > 0 && args[0] == "--family" {
		sleepers, forkCount, args = 16, 2, args[1:]
	}
	if len(args) < 3 {
		return errors.New("usage: ledger [--ring] [--family] NAME [IP]:PORT FILE|--memory|--save FILE|--to ADDRESS, or ledger --has ADDRESS LINE")
	}
	if args[0] == "--has" {
		return has(args[1], args[2])
	}
	forks, err := vital.Fork(forkCount)
	if err != nil {
		return err
	}
	var counter *ring
	if hasRing { // after the forks, which would share it
		if counter, err = newRing(); err != nil {
			return err
		}
	}
	ends := make(chan os.Signal, 1)
	signal.Notify(ends, unix.SIGTERM)
	answer, save, err := open(args[2], args[len(args)-1])
	if err != nil {
		return err
	}
	var plain net.ListenConfig
	plain.SetMultipathTCP(hasRing) // release 0.4.0 refuses it
	l, err := plain.Listen(context.Background(), "tcp4", args[1])
	if err != nil {
		return err
	}
	var turn sync.Mutex
	go serve(l, &turn, args[0], func(line string) (string, error) {
		if err := errors.Join(forks.Ask(), counter.ask()); err != nil { // an exit would pass for a crash, and be healed by a restart
			fmt.Fprintln(os.Stderr, "ledger:", err)
			return "", err
		}
		return answer(line)
	})
	var woken atomic.Bool
	for range sleepers {
		go func() { sleep(); woken.Store(true) }()
	}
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
			turn.Lock() // nothing is acknowledged after the save
			err := save()
			if err == nil {
				return nil
			}
			turn.Unlock()
			fmt.Fprintln(os.Stderr, "ledger: cannot save, and goes on:", err)
		}
	}
}

// open returns how a kind of ledger answers, and what it does before it exits.
func open(kind, operand string) (answer func(string) (string, error), save func() error, err error) {
	nothing := func() error { return nil }
	switch kind {
	case "--to":
		return (&proxy{to: operand}).answer, nothing, nil
	case "--memory":
		return new(memory).answer, nothing, nil
	case "--save":
		saved, err := os.ReadFile(operand)
		if err != nil && !os.IsNotExist(err) {
			return nil, nil, err
		}
		m := &memory{saved}
		return m.answer, func() error { return m.save(operand) }, nil
	}
	f, err := os.OpenFile(operand, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	return book{f}.answer, nothing, err
}

func has(address, line string) error {
	all, err := (&proxy{to: address}).answer("?")
	if err == nil && !slices.Contains(strings.Fields(all), line) {
		return fmt.Errorf("%s lacks %s", address, line)
	}
	return err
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
func serve(l net.Listener, turn *sync.Mutex, name string, answer func(line string) (string, error)) {
	for {
		conn, err := l.Accept()
		if err != nil {
			continue
		}
		go func() {
			defer conn.Close()
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				if lines.Text() == "!" {
					fmt.Fprintln(conn, name)
					continue
				}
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
	liftSizeLimit()
	if _, err := b.file.WriteString("\n" + line); err != nil { // a full disk may have cut the last line short
		return "", err
	}
	return line, b.file.Sync()
}

// liftSizeLimit undoes the limit with which a test makes a worker's writes fail. A tree that has inherited it would take
// it along for ever.
func liftSizeLimit() {
	_ = unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) // else the write fails
}

type memory struct{ lines []byte }

func (m *memory) answer(line string) (string, error) {
	if line == "?" {
		return string(m.lines), nil
	}
	m.lines = append(m.lines, line+" "...)
	return line, nil
}

func (m *memory) save(file string) error {
	liftSizeLimit()
	f, err := os.Create(file + ".new")
	if err != nil {
		return err
	}
	_, err = f.Write(m.lines)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), file)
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
