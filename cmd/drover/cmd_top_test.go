package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// topTerminal is drover top on a pseudo-terminal of 80 by 24.
type topTerminal struct {
	ts          *testscript.TestScript
	master, tty *os.File
	cmd         *exec.Cmd
	drawn       picture
	written     []byte // since then
}

func startTop(ts *testscript.TestScript) *topTerminal {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	ts.Check(err)
	ts.Check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	ts.Check(unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}))
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	ts.Check(err)
	p := &topTerminal{ts: ts, master: os.NewFile(uintptr(fd), "ptmx"), cmd: exec.Command("drover", "top"), drawn: picture{x: 1, y: 1}}
	p.tty, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	ts.Check(err)
	p.cmd.Env = []string{"HOME=" + ts.Getenv("HOME"), "TERM=xterm", "LANG=C.UTF-8"}
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = p.tty, p.tty, p.tty
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	ts.Check(p.cmd.Start())
	ts.Defer(func() {
		p.cmd.Process.Kill()
		p.cmd.Wait()
		p.master.Close()
		p.tty.Close()
	})
	return p
}

var terminalToken = regexp.MustCompile(`\x1b\[[ -?]*[@-~]|\x1b\][^\a\x1b]*(\a|\x1b\\)|\x1b\(?.|.`)

// picture is a terminal's cells, and where its cursor is.
type picture struct {
	cells [24][80]rune
	x, y  int
}

// after returns the picture after some output. Of all control sequences, only those that place the cursor matter.
func (p picture) after(output []byte) picture {
	for _, token := range terminalToken.FindAllString(string(output), -1) {
		if token[0] == '\x1b' && strings.HasSuffix(token, "H") {
			p.x, p.y = 1, 1
			fmt.Sscanf(token, "\x1b[%d;%dH", &p.y, &p.x)
		} else if token[0] >= ' ' && p.x <= 80 {
			p.cells[p.y-1][p.x-1], p.x = []rune(token)[0], p.x+1
		}
	}
	return p
}

// screen returns what the terminal shows.
func (p *topTerminal) screen() string {
	if last := bytes.LastIndex(p.written, []byte("\x1b[")); last > 0 { // the last sequence may be incomplete
		p.drawn, p.written = p.drawn.after(p.written[:last]), p.written[last:]
	}
	var rows strings.Builder
	for _, row := range p.drawn.after(p.written).cells {
		rows.WriteString(string(row[:]) + "\n")
	}
	return strings.ReplaceAll(rows.String(), "\x00", " ")
}

// press types keys, and waits until the screen has matched each pattern.
func (p *topTerminal) press(keys string, patterns ...string) {
	_, err := p.master.WriteString(keys)
	p.ts.Check(err)
	p.ts.Check(p.master.SetReadDeadline(time.Now().Add(2 * time.Minute)))
	buf := make([]byte, 1<<16)
	for _, pattern := range patterns {
		for want := regexp.MustCompile("(?m)" + pattern); !want.MatchString(p.screen()); {
			n, err := p.master.Read(buf)
			if p.written = append(p.written, buf[:n]...); err != nil {
				p.ts.Fatalf("after %q the screen lacks %s: %v\n%s", keys, pattern, err, p.screen())
			}
		}
	}
	p.ts.Logf("after %q:\n%s", keys, p.screen())
}

// failingOverviews is a cluster whose overviews can be made to fail.
type failingOverviews struct {
	*fake
	fail atomic.Bool
}

func (f *failingOverviews) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	if f.fail.Load() {
		return api.Overview{}, errs.New(errs.Unavailable, "no coordinator leads")
	}
	o, err := f.fake.Overview(ctx, q)
	if q.Match == "beta" { // the host that has unmanaged services
		o.Hosts[0].Name = "beta"
	}
	return o, err
}

func TestTopOnATerminalOf80Columns(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/top.txtar", []byte("use-top\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := &failingOverviews{fake: newFake(dir)}
	use := func(ts *testscript.TestScript, _ bool, _ []string) {
		p := startTop(ts)
		p.press("", `health error: 1 problem`, `^error +host-silent +delta`, `^alpha +up +301 +6.0 GB`,
			`^web +alpha>beta +released .* 80ms +72ms +waits-for-probation`, `^drain-alpha +running +4/9 +0 +in ~3 min`,
			`^web +alpha +running .* 12 s`, `q quit`)
		p.press("\r", `^host delta: silent`, `→ see that its worker runs`)
		p.press("7", `^web +alpha +1m0s +12 s`)
		p.press("6", `row 1 of 301`)
		p.press("jj", `row 3 of 301`)
		p.press("/299\r", `^job-0+…0+299 `, `row 1 of 1 `)
		p.press("\x1b", `row 1 of 301`)
		f.fail.Store(true)
		p.press("", `^OUT OF DATE: `)
		f.fail.Store(false)
		p.press("\r", `hosts up`, `^\w+ web: running`, `^address +10.0.0.50`)
		p.press("\x1b[F", `^LATEST OUTPUT`, `^second line`) // End
		p.press("\x1b", `row 1 of 301`)
		p.press("3/beta\r", `^beta +up`)
		p.press("\r", `^host beta`)
		p.press("\x1b[F", `nginx.service`)
		p.press("q")
		go io.Copy(io.Discard, p.master) // it ends when the terminal is closed
		ts.Check(p.cmd.Wait())
		modes, err := unix.IoctlGetTermios(int(p.tty.Fd()), unix.TCGETS)
		if ts.Check(err); modes.Lflag&unix.ECHO == 0 {
			ts.Fatalf("the terminal was left raw")
		}

		p = startTop(ts)
		p.press("", `q quit`)
		p.master.Close() // as when SSH is cut off
		p.cmd.Wait()     // it must end, by SIGHUP or by itself
	}
	testscript.Run(t, testscript.Params{
		Dir: dir, Setup: func(env *testscript.Env) error { return serve(env, f) },
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"use-top": use},
	})
}
