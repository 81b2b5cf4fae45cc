// Package render turns the cluster's answers into the command line's output: tables and sentences for people, or JSON.
// It asks the cluster nothing. Most views have the type of an answer of the API, and so its JSON.
//
// Start with View and Printer.
package render

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"drover/internal/errs"
)

// View is a command's result. --json prints it as it is, and WriteText formats it for people.
type View interface{ WriteText(w io.Writer) }

// Text returns a view as it is printed for people, without the last line break.
func Text(v View) string {
	var b strings.Builder
	v.WriteText(&b)
	return strings.TrimSuffix(b.String(), "\n")
}

// Progress is a view of an operation in progress.
type Progress interface {
	View
	stage() string   // changes when something must be reported at once
	line() string    // the current state, on one line
	block() []string // the same, to be drawn in place
}

// Printer writes a command's output.
type Printer interface {
	// Show prints an answer.
	Show(v View) error
	// Update shows the current state of an operation. It is called often; the printer chooses what to print.
	Update(v Progress) error
	// Conclude prints the summary after the last update.
	Conclude(v View) error
	// Say prints a note for people, which JSON output omits.
	Say(format string, args ...any)
	// Question prompts the user. Updates are held back until Answered is called.
	Question(text string)
	Answered()
	// Fail prints the error with which the command ends.
	Fail(err error)
}

// JSONPrinter prints one JSON value a line.
type JSONPrinter struct{ Out, Err io.Writer }

// Show implements Printer.
func (p *JSONPrinter) Show(v View) error { return json.NewEncoder(p.Out).Encode(v) }

// Update implements Printer.
func (p *JSONPrinter) Update(v Progress) error { return p.Show(v) }

// Conclude implements Printer.
func (p *JSONPrinter) Conclude(View) error { return nil } // its last update said it all

// Say implements Printer.
func (p *JSONPrinter) Say(string, ...any) {}

// Question implements Printer.
func (p *JSONPrinter) Question(string) {}

// Answered implements Printer.
func (p *JSONPrinter) Answered() {}

// Fail implements Printer.
func (p *JSONPrinter) Fail(err error) {
	kind := errs.KindOf(err)
	_ = json.NewEncoder(p.Err).Encode(struct { // there is nobody else to tell
		Error  string      `json:"error"`
		Kind   string      `json:"kind"`
		Code   int         `json:"code"`
		Next   string      `json:"next,omitempty"`
		Causes []errs.Code `json:"causes,omitempty"`
	}{OneLine(err.Error()), kind.String(), kind.ExitCode(), errs.NextOf(err), errs.CodesOf(err)})
}

// quiet is the longest gap between progress lines when the stage does not change.
const quiet = 2 * time.Second

// repeatAfter is how long a line of progress is held back if only its clock has changed.
const repeatAfter = time.Minute

// TextPrinter prints for people: tables and sentences; progress in place on a terminal, else in lines.
type TextPrinter struct {
	Out, Err io.Writer // what comes from trees, hosts and people goes through Plain first
	Terminal bool
	Width    func() int // of the terminal, in columns
	Verbose  bool       // views print their details too

	drawn  int // lines of the block on the screen
	asking bool
	stage  string
	said   string // the last line of progress, without its clock
	last   time.Time
}

// Show implements Printer.
func (p *TextPrinter) Show(v View) error {
	p.settle()
	to := screen{to: p.Out, verbose: p.Verbose}
	if p.Terminal {
		to.width = p.width()
	}
	v.WriteText(to)
	return nil
}

// Conclude implements Printer. The summary takes the place of the progress.
func (p *TextPrinter) Conclude(v View) error {
	fmt.Fprint(p.Out, p.erase())
	return p.Show(v)
}

func (p *TextPrinter) width() int {
	if p.Width == nil {
		return 80
	}
	return p.Width()
}

// Update implements Printer.
func (p *TextPrinter) Update(v Progress) error {
	if p.asking {
		return nil
	}
	if p.Terminal {
		block := p.fitting(v.block())
		fmt.Fprintf(p.Out, "%s%s\n", p.erase(), strings.Join(block, "\n"))
		p.drawn = len(block)
		return nil
	}
	line, since := v.line(), time.Since(p.last)
	said := line
	if clock, rest, _ := strings.Cut(line, " "); strings.Count(clock, ":") == 2 {
		said = rest
	}
	if stage := v.stage(); stage != p.stage || since >= quiet && said != p.said || since >= repeatAfter {
		p.stage, p.said, p.last = stage, said, time.Now()
		fmt.Fprintln(p.Out, Plain(line))
	}
	return nil
}

// fitting truncates lines that the terminal would wrap, so that the block takes one row per line.
func (p *TextPrinter) fitting(block []string) []string {
	width := p.width()
	for i, line := range block {
		line = Plain(line)
		block[i] = line
		if runes := []rune(line); len(runes) >= width && width > 1 {
			block[i] = string(runes[:width-1])
		}
	}
	return block
}

// erase returns the escape sequence that goes back to the start of the block.
func (p *TextPrinter) erase() string {
	if p.drawn == 0 {
		return ""
	}
	return fmt.Sprintf("\x1b[%dA\r\x1b[J", p.drawn)
}

// settle leaves the block on the screen as it is.
func (p *TextPrinter) settle() { p.drawn = 0 }

// Say implements Printer.
func (p *TextPrinter) Say(format string, args ...any) {
	p.settle()
	fmt.Fprintln(p.Err, Plain(fmt.Sprintf(format, args...)))
}

// Question implements Printer.
func (p *TextPrinter) Question(text string) {
	p.settle()
	p.asking = true
	fmt.Fprint(p.Err, Plain(text))
}

// Answered implements Printer.
func (p *TextPrinter) Answered() { p.asking = false }

// Fail implements Printer.
func (p *TextPrinter) Fail(err error) {
	p.settle()
	fmt.Fprintf(p.Err, "drover: %s\n", Plain(OneLine(err.Error())))
	if next := errs.NextOf(err); next != "" {
		fmt.Fprintf(p.Err, "  → %s\n", Plain(OneLine(next)))
	}
}

// OneLine joins the lines of s with semicolons.
func OneLine(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' }), "; ")
}
