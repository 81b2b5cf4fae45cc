package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestAnEnvironmentFileIsReadAsPeopleWriteThem(t *testing.T) {
	t.Setenv("FROM_OUTSIDE", "x y")
	for _, c := range []struct {
		what, text string
		vars       []string
		want       []string
		wrong      string
	}{
		{"lines", "A=1\n\n# B=2\n; C=3\nD=a b=c #d\nE=", nil, []string{"A=1", "D=a b=c #d", "E="}, ""},
		{"as Windows saves it", "\ufeffA=1\r\nB=2\r\n", nil, []string{"A=1", "B=2"}, ""},
		{"for a shell", "export A=1\n B = '$HOME \"x\"'\nC=\"a \\\"b\\\" \\$c\"", nil, []string{"A=1", `B=$HOME "x"`, `C=a "b" $c`}, ""},
		{"nothing is expanded", "A=$HOME`id`", nil, []string{"A=$HOME`id`"}, ""},
		{"--env goes before the file", "A=1\nB=2", []string{"A=3", "FROM_OUTSIDE"}, []string{"A=3", "B=2", "FROM_OUTSIDE=x y"}, ""},
		{"a name that is not set", "", []string{"NO_SUCH_NAME"}, nil, "drover's own environment has no NO_SUCH_NAME"},
		{"no value", "A=1\nB", nil, nil, "line 2 is not of the form KEY=value"},
		{"YAML", "A: 1", nil, nil, "line 1 is not of the form"},
		{"an open quote", "A='1", nil, nil, "line 1: the quotes around the value of A do not match"},
		{"UTF-16", "\xff\xfeA\x00=\x001\x00", nil, []string{"A=1"}, ""},
		{"CR line ends", "# db\rA=1\rB=2\r", nil, []string{"A=1", "B=2"}, ""},
		{"a comment behind quotes", `A="a \" #b" # "c"` + "\nB='' # d", nil, []string{`A=a " #b`, "B="}, ""},
		{"Latin-1", "A=\xe9", nil, nil, "not UTF-8"},
		{"an invisible character in a name", "A\u200b=1", nil, nil, "line 1 is not of the form"},
		{"too much", "A=" + strings.Repeat("a", maxEnvFile), nil, nil, "larger than 4 MiB"},
	} {
		file := filepath.Join(t.TempDir(), "env")
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, _, err := new(app).environment(file, c.vars)
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s: %s", c.what, d)
		}
		if (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%s: %v", c.what, err)
		}
	}
}

func TestAnEnvironmentFileThatMayMeanSomethingElseGetsAWarning(t *testing.T) {
	for text, want := range map[string]string{
		"A=1\nB=secret  # checked": "B in line 2", "A= # unset": "A in line 1", "A=“secret”": "typographic", "# A=secret": "no variable",
		"A=secret#1\nB=#fff\nC='a #b'\nD=\"a\" # b": "",
	} {
		_, warnings, err := parseEnv("env", []byte(text))
		got := strings.Join(warnings, "\n")
		if err != nil || (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
