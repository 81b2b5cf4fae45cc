package render

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Plain makes text from trees, hosts and users safe for a terminal. It escapes every control character except newline
// and tab, for example as \x1b. It also escapes marks that change the text direction.
func Plain(s string) string {
	if strings.IndexFunc(s, controls) < 0 && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, s[0])
		case !controls(r):
			b.WriteString(s[:n])
		case r < 0x100:
			fmt.Fprintf(&b, `\x%02x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
		s = s[n:]
	}
	return b.String()
}

func controls(r rune) bool {
	return r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r))
}

// screen is what a TextPrinter hands to a view. It filters text through Plain; a write must not end in the middle of a
// character.
type screen struct {
	to      io.Writer
	width   int // 0 unless it is a terminal
	verbose bool
}

// screenOf returns w if it is a screen, and else one without a width.
func screenOf(w io.Writer) screen {
	s, _ := w.(screen)
	return s
}

func (w screen) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, Plain(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// OutputWriter writes a tree's output to a terminal. It keeps colours and escapes all other control characters. Writes
// may be split at any byte.
type OutputWriter struct {
	To   io.Writer
	rest string // an incomplete character, colour sequence or line ending
}

var (
	colour  = regexp.MustCompile(`\x1b\[[0-9;:]{0,32}m`)
	cutTail = regexp.MustCompile(`(\x1b(\[[0-9;:]{0,32})?|\r)$`)
)

// Write implements io.Writer.
func (w *OutputWriter) Write(p []byte) (int, error) {
	s := strings.ReplaceAll(w.rest+string(p), "\r\n", "\n")
	end := len(s)
	if tail := cutTail.FindStringIndex(s); tail != nil {
		end = tail[0]
	} else {
		for i := max(0, end-utf8.UTFMax+1); i < end; i++ {
			if utf8.RuneStart(s[i]) && !utf8.FullRuneInString(s[i:]) {
				end = i
			}
		}
	}
	w.rest = s[end:]
	return len(p), w.pass(s[:end])
}

// Flush writes what is left when the output has ended.
func (w *OutputWriter) Flush() error {
	rest := w.rest
	w.rest = ""
	return w.pass(rest)
}

func (w *OutputWriter) pass(s string) error {
	s = strings.ReplaceAll(s, "\r", "\n") // a line that was meant to be overwritten
	var b strings.Builder
	done := 0
	for _, at := range colour.FindAllStringIndex(s, -1) {
		b.WriteString(Plain(s[done:at[0]]))
		b.WriteString(s[at[0]:at[1]])
		done = at[1]
	}
	b.WriteString(Plain(s[done:]))
	_, err := io.WriteString(w.To, b.String())
	return err
}
