package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
)

var (
	// expertWord matches the words that only --verbose may print.
	expertWord = regexp.MustCompile(`(?i)\b(workload|tree|epoch|blackout)s?\b`)
	// identifier matches those words as keys of YAML and JSON, and in reason codes, events and paths.
	identifier = regexp.MustCompile(`(?m)(^ *(- )?|\{)workloads?:|"workloads?"|\bworkloads?[-.]\w|[-/]workload`)
)

// expertWordIn returns the first word of a text that only --verbose may print, or "".
func expertWordIn(text string) string {
	return expertWord.FindString(identifier.ReplaceAllString(text, ""))
}

// wordCheck is an output that notes a text with a word for experts.
type wordCheck struct {
	to    io.Writer
	found *atomic.Value
}

func (w wordCheck) Write(p []byte) (int, error) {
	if expertWordIn(string(p)) != "" {
		w.found.Store(string(p))
	}
	return w.to.Write(p)
}

// mainInPlainWords is Main for the scripts. It makes a command fail whose ordinary output has a word for experts.
func mainInPlainWords() int {
	exempt := []string{"--json", "--yaml", "--verbose", "prove", "metrics", "config", "all", "workload", "coordinator", "worker", "keeper"}
	if slices.ContainsFunc(os.Args[1:], func(arg string) bool { return slices.Contains(exempt, arg) }) {
		return Main()
	}
	var found atomic.Value
	a := newApp(os.Stdin, os.Stdout, os.Stderr)
	a.out, a.err = wordCheck{a.out, &found}, wordCheck{a.err, &found}
	code := a.run(context.Background(), os.Args[1:])
	if text := found.Load(); text != nil {
		fmt.Fprintf(os.Stderr, "say service, copy or pause in %q\n", text)
		return 99
	}
	return code
}

// eachCommand calls f for a command and for all below it.
func eachCommand(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, c := range cmd.Commands() {
		eachCommand(c, f)
	}
}

func helpOf(cmd *cobra.Command, verbose bool) string {
	var b strings.Builder
	writeHelp(&b, cmd, verbose)
	return b.String()
}

func TestTheOrdinaryHelpHasNoWordForExperts(t *testing.T) {
	eachCommand(newRoot(&app{}), func(cmd *cobra.Command) {
		if word := expertWordIn(helpOf(cmd, false)); word != "" && !cmd.Hidden {
			t.Errorf("the help of %s says %q", cmd.CommandPath(), word)
		}
	})
}
