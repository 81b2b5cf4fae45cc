package main

import (
	"io"
	"strings"
	"testing"

	"drover/internal/errs"
)

func TestBadArgumentsOfBareHostsAreRefusedWithWhatToDo(t *testing.T) {
	for args, want := range map[string]string{
		"":                                "a name",
		"try":                             "hosts",
		"Try alpha":                       `"Try"`,
		"try al_pha":                      `"al_pha"`,
		"try alpha alpha":                 "alpha",
		"try alpha --size 3":              "--size",
		"--with cobol try alpha":          `"cobol"`,
		"try alpha --with alpha:cobol":    `"cobol"`,
		"try alpha --with beta:tools":     `"beta"`,
		"try" + strings.Repeat(" a", 250): "249",
	} {
		_, err := parseBare(strings.Fields(args), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) || errs.NextOf(err) == "" {
			t.Errorf("%q: %v, next %q; it should name %s and say what to do", args, err, errs.NextOf(err), want)
		}
	}
}
