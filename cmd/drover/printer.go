package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"drover/internal/errs"
)

// view is a command's result. --json prints it as it is, and text formats it for people.
type view interface{ text(w io.Writer) }

// moving is a view of an operation in progress.
type moving interface {
	view
	stage() string   // changes when something must be reported at once
	line() string    // the current state, on one line
	block() []string // the same, to be drawn in place
}

// printer writes a command's output.
type printer interface {
	// show prints an answer.
	show(v view) error
	// update shows the current state of an operation. It is called often; the printer chooses what to print.
	update(v moving) error
	// conclude prints the summary after the last update.
	conclude(v view) error
	// say prints a note for people, which JSON output omits.
	say(format string, args ...any)
	// question prompts the user. Updates are held back until answered is called.
	question(text string)
	answered()
	// fail prints the error with which the command ends.
	fail(err error)
}

// jsonPrinter prints one JSON value a line.
type jsonPrinter struct{ out, err io.Writer }

func (p *jsonPrinter) show(v view) error     { return json.NewEncoder(p.out).Encode(v) }
func (p *jsonPrinter) update(v moving) error { return p.show(v) }
func (p *jsonPrinter) conclude(view) error   { return nil } // its last update said it all
func (p *jsonPrinter) say(string, ...any)    {}
func (p *jsonPrinter) question(string)       {}
func (p *jsonPrinter) answered()             {}

func (p *jsonPrinter) fail(err error) {
	kind := errs.KindOf(err)
	_ = json.NewEncoder(p.err).Encode(struct { // there is nobody else to tell
		Error string `json:"error"`
		Kind  string `json:"kind"`
		Code  int    `json:"code"`
		Next  string `json:"next,omitempty"`
	}{oneLine(err.Error()), kind.String(), kind.ExitCode(), errs.NextOf(err)})
}

// quiet is the longest gap between progress lines when the stage does not change.
const quiet = 2 * time.Second

// textPrinter prints for people: tables and sentences; progress in place on a terminal, else in lines.
type textPrinter struct {
	out, err io.Writer // what comes from trees, hosts and people goes through plain first
	terminal bool
	width    func() int // of the terminal, in columns

	drawn  int // lines of the block on the screen
	asking bool
	stage  string
	last   time.Time
}

func (p *textPrinter) show(v view) error {
	p.settle()
	v.text(plainWriter{p.out})
	return nil
}

func (p *textPrinter) conclude(v view) error { return p.show(v) }

func (p *textPrinter) update(v moving) error {
	if p.asking {
		return nil
	}
	if p.terminal {
		block := p.fitting(v.block())
		fmt.Fprintf(p.out, "%s%s\n", p.erase(), strings.Join(block, "\n"))
		p.drawn = len(block)
		return nil
	}
	if stage := v.stage(); stage != p.stage || time.Since(p.last) >= quiet {
		p.stage, p.last = stage, time.Now()
		fmt.Fprintln(p.out, plain(v.line()))
	}
	return nil
}

// fitting truncates lines that the terminal would wrap, so that the block takes one row per line.
func (p *textPrinter) fitting(block []string) []string {
	width := 80
	if p.width != nil {
		width = p.width()
	}
	for i, line := range block {
		line = plain(line)
		block[i] = line
		if runes := []rune(line); len(runes) >= width && width > 1 {
			block[i] = string(runes[:width-1])
		}
	}
	return block
}

// erase returns the escape sequence that goes back to the start of the block.
func (p *textPrinter) erase() string {
	if p.drawn == 0 {
		return ""
	}
	return fmt.Sprintf("\x1b[%dA\r\x1b[J", p.drawn)
}

// settle leaves the block on the screen as it is.
func (p *textPrinter) settle() { p.drawn = 0 }

func (p *textPrinter) say(format string, args ...any) {
	p.settle()
	fmt.Fprintln(p.err, plain(fmt.Sprintf(format, args...)))
}

func (p *textPrinter) question(text string) {
	p.settle()
	p.asking = true
	fmt.Fprint(p.err, plain(text))
}

func (p *textPrinter) answered() { p.asking = false }

func (p *textPrinter) fail(err error) {
	p.settle()
	fmt.Fprintf(p.err, "drover: %s\n", plain(oneLine(err.Error())))
	if next := errs.NextOf(err); next != "" {
		fmt.Fprintf(p.err, "  → %s\n", plain(oneLine(next)))
	}
}

func oneLine(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' }), "; ")
}
